package apply

import (
	"context"
	"errors"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
)

// step is what has to be done for an object.
type step int

const (
	keep step = iota
	create
	update
	replace    // delete, then create
	toRecreate // a Deployment changes its strategy to Recreate
)

// trial is the outcome of a dry run.
type trial struct {
	step step
	// want is what is applied, live what is there or nil, and after what would be there.
	want, live, after *object
}

func dryRunAll() []string { return []string{metav1.DryRunAll} }

// serverApply wins conflicts: the files say what is to be.
func serverApply(ctx context.Context, resource dynamic.ResourceInterface, o *object, dryRun []string) (*object, error) {
	return resource.Apply(ctx, o.GetName(), o, metav1.ApplyOptions{FieldManager: managerOf(o), Force: true, DryRun: dryRun})
}

// compare decides what an object needs. It runs no dry run for one that is not there.
func (p *pass) compare(ctx context.Context, resource dynamic.ResourceInterface, want *object) (t trial, err error) {
	for range 5 {
		t = trial{step: create, want: want.DeepCopy(), after: want}
		if t.live, err = resource.Get(ctx, want.GetName(), metav1.GetOptions{}); apierrors.IsNotFound(err) {
			return t, nil
		} else if err != nil {
			return t, err
		}
		if err := errors.Join(p.checkOwner(ctx, itemOf(want), t.live), p.yield(ctx, t.want, t.live)); err != nil {
			return t, err
		}
		t.after, err = serverApply(ctx, resource, t.want, dryRunAll())
		switch {
		case apierrors.IsInvalid(err):
			return tryOtherwise(ctx, resource, t, err)
		case err != nil:
			return t, err
		case p.runsAgain(t.live):
			t.step = replace
			return t, nil
		case !differs(t.live, t.after):
			t.step = keep
			return t, nil
		}
		// With another resourceVersion, what differs may be a controller's write in between.
		if t.step = update; t.after.GetResourceVersion() == t.live.GetResourceVersion() {
			break
		}
	}
	return t, nil
}

// tryOtherwise is for a change that server-side apply has refused.
func tryOtherwise(ctx context.Context, resource dynamic.ResourceInterface, t trial, refusal error) (trial, error) {
	switch {
	case runsToCompletion(t.want): // their specs are immutable
		t.step = replace
	case kindOf(t.want) == kindDeployment && text(t.want, "spec", "strategy", "type") == "Recreate" &&
		field(t.live, "spec", "strategy", "rollingUpdate") != nil && // a default, which no apply removes
		equality.Semantic.DeepEqual(field(t.want, "spec", "selector"), field(t.live, "spec", "selector")):
		t.step = toRecreate
	default:
		return t, refusal
	}
	var err error
	t.after, err = tryRenamed(ctx, resource, t.want)
	return t, err
}

// tryRenamed is the dry run of creating an object whose name may be taken.
func tryRenamed(ctx context.Context, resource dynamic.ResourceInterface, want *object) (*object, error) {
	renamed := want.DeepCopy()
	renamed.SetGenerateName(want.GetName())
	renamed.SetName("")
	options := metav1.CreateOptions{DryRun: dryRunAll(), FieldValidation: metav1.FieldValidationStrict}
	after, err := resource.Create(ctx, renamed, options)
	if err != nil {
		return nil, err
	}
	after.SetName(want.GetName())
	after.SetGenerateName("")
	return after, nil
}

// runsAgain tells whether a Job has failed before this update, which may bring what it lacked.
func (p *pass) runsAgain(live *object) bool {
	return kindOf(live) == kindJob && p.mode == updating && live.GetCreationTimestamp().Time.Before(p.since) &&
		condition(live, "Failed") != nil
}

// condition returns that of a type if it is true, and else nil.
func condition(o *object, kind string) *object {
	all, _ := field(o, "status", "conditions").([]any)
	for _, c := range all {
		if fields, _ := c.(map[string]any); fields["type"] == kind && fields["status"] == "True" {
			return &object{Object: fields}
		}
	}
	return nil
}

// essence is an object without what changes by itself.
func essence(o *object) *object {
	o = o.DeepCopy()
	delete(o.Object, "status")
	for _, name := range []string{"uid", "resourceVersion", "generation", "creationTimestamp", "managedFields"} {
		unstructured.RemoveNestedField(o.Object, "metadata", name)
	}
	return o
}

func differs(a, b *object) bool { return !equality.Semantic.DeepEqual(essence(a), essence(b)) }

// write makes the cluster have an object. It waits for its kind to be served, and for webhooks to answer.
func (p *pass) write(ctx context.Context, want *object) error {
	if p.skips(want) {
		return nil
	}
	patience := driftPatience
	if p.mode == updating {
		patience = p.timeout(ctx)
	}
	return until(ctx, patience, func() (bool, error) {
		err := p.writeOnce(ctx, want)
		if freed, failure := p.succeed(ctx, want, err); freed || failure != nil {
			return failure != nil, errors.Join(err, failure)
		}
		return err == nil || !mayPass(want, err) && !p.schemaMayLag(want), err
	})
}

// mayPass tells whether an error may end when more of the revision runs.
func mayPass(want *object, err error) bool {
	return absent(err) || unanswered(err) || apierrors.IsConflict(err) || errors.Is(err, errTerminating) ||
		kindOf(want) == kindPod && lacksAccount(err)
}

// schemaMayLag tells whether an object may have been refused by the previous schema of its kind.
func (p *pass) schemaMayLag(want *object) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(p.schemaChanged[want.GroupVersionKind().GroupKind()]) < schemaPatience
}

var errTerminating = errors.New("it is being deleted, and can be created again when it is gone")

func (p *pass) writeOnce(ctx context.Context, want *object) error {
	resource, err := p.resourceOf(want)
	if err != nil {
		return err
	}
	t, err := p.compare(ctx, resource, want)
	switch {
	case err != nil:
		return err
	case t.live != nil && t.live.GetDeletionTimestamp() != nil:
		return errTerminating
	case t.step == keep:
		return nil
	case t.step == replace:
		if err := deleteObject(ctx, resource, t.live, propagationFor(t.live)); err != nil {
			return err
		}
		return errTerminating
	case t.step == toRecreate:
		patch := []byte(`{"spec":{"strategy":{"type":"Recreate","rollingUpdate":null}}}`)
		_, err = resource.Patch(ctx, want.GetName(), types.MergePatchType, patch, metav1.PatchOptions{})
	case t.step == update:
		err = adopt(ctx, resource, t.want, t.live)
	}
	if err != nil {
		return err
	}
	if _, err := serverApply(ctx, resource, t.want, nil); err != nil {
		return err
	}
	if kindOf(want) == kindDefinition && t.step == update {
		p.mu.Lock()
		p.schemaChanged[definedBy(want)] = time.Now()
		p.mu.Unlock()
	}
	p.cfg.Log.Info("applied", "object", itemOf(want).String(), "created", t.step == create)
	return nil
}

// propagationFor has a Job outlast its pods, so that two versions of a migration never run at once.
func propagationFor(replaced *object) metav1.DeletionPropagation {
	if kindOf(replaced) == kindJob {
		return metav1.DeletePropagationForeground
	}
	return metav1.DeletePropagationBackground
}

// deleteObject does not wait. It deletes no other object of the same name.
func deleteObject(ctx context.Context, resource dynamic.ResourceInterface, o metav1.Object,
	propagation metav1.DeletionPropagation) error {
	err := resource.Delete(ctx, o.GetName(), metav1.DeleteOptions{
		Preconditions: metav1.NewUIDPreconditions(string(o.GetUID())), PropagationPolicy: &propagation,
	})
	if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) {
		return fmt.Errorf("delete: %w", err)
	}
	return nil
}
