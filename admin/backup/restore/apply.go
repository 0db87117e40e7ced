package restore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/util/retry"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/confinement"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
)

const (
	// bindTime is how long a claim may take to be bound: the binder may have to start.
	bindTime = 2 * time.Minute
	bindPoll = 200 * time.Millisecond
)

// Target is a volume that waits for files of the backup.
type Target struct {
	Volume string // the PersistentVolume in the cluster
	Claim  string // for messages: NAMESPACE/NAME, or its alias
}

// Apply carries a plan out, and returns what a person should know beyond it. fill has to put the files into the targets,
// which are keyed by the name of their volume in the backup; nothing that could start a pod is created before it has
// succeeded. After an error or an interruption, a new plan goes on from what there is.
func (c Cluster) Apply(ctx context.Context, p *Plan, fill func(map[string]Target) error) (notes []string, err error) {
	a := &applier{Cluster: c, plan: p}
	split := slices.IndexFunc(p.Steps, func(s Step) bool { return s.old == nil || rank(s.old) > claimRank() })
	if split < 0 {
		split = len(p.Steps)
	}
	if err := a.steps(ctx, p.Steps[:split]); err != nil {
		return a.notes, err
	}
	targets, err := a.targets(ctx)
	if err == nil && len(targets) > 0 {
		err = fill(targets)
	}
	if err != nil {
		return a.notes, err
	}
	err = errors.Join(a.steps(ctx, p.Steps[split:]), c.adopt(ctx, p))
	return a.notes, err
}

func claimRank() int {
	return rank(&unstructured.Unstructured{Object: map[string]any{"apiVersion": "v1", "kind": kindClaim}})
}

type applier struct {
	Cluster
	plan  *Plan
	notes []string
}

// steps goes on after an object that is refused, so that all of these are told at once.
func (a *applier) steps(ctx context.Context, steps []Step) error {
	var errs []error
	for _, s := range steps {
		var err error
		switch {
		case (s.Action == Create || s.Action == Resume) && recordsARun(s.old):
			err = s.createCompleted(ctx)
		case s.Action == Create:
			err = a.create(ctx, s)
		case s.Action == Update:
			err = s.addMetadata(ctx)
		}
		if err == nil && s.volume != nil {
			err = a.giveVolume(ctx, s)
		}
		if err == nil {
			continue
		}
		errs = append(errs, fmt.Errorf("restore %s %s: %w", s.Kind, s.Name, err))
		if refused := new(apierrors.StatusError); !errors.As(err, &refused) || kindOf(s.old) == kindNamespace {
			break
		}
	}
	return errors.Join(errs...)
}

func (a *applier) create(ctx context.Context, s Step) error {
	err := s.create(ctx, s.object)
	switch kind := kindOf(s.old); {
	case err == nil && kind == kindSource:
		return a.remind(ctx, s)
	case apierrors.IsInvalid(err) && kind == kindService:
		return a.reallocate(ctx, s, err)
	case !apierrors.IsAlreadyExists(err):
		return err
	case kind == kindClaim:
		return errors.New("a claim of that name was created meanwhile, and is left as it is")
	case kind == kindAccount && s.Name == "default": // the cluster makes an empty one with the namespace
		return retry.RetryOnConflict(retry.DefaultRetry, func() error {
			made, err := s.resource.Get(ctx, s.Name, metav1.GetOptions{})
			if err != nil {
				return err
			}
			s.object.SetResourceVersion(made.GetResourceVersion())
			if _, err = s.resource.Update(ctx, s.object, metav1.UpdateOptions{}); err != nil {
				return err
			}
			return s.giveManagers(ctx)
		})
	}
	a.notes = append(a.notes, fmt.Sprintf("%s %s was created by something else meanwhile, and is left as it is.",
		s.Kind, s.Name))
	return nil
}

func (s Step) create(ctx context.Context, obj *unstructured.Unstructured) error {
	if _, err := s.resource.Create(ctx, obj, metav1.CreateOptions{FieldManager: confinement.RestoreManager}); err != nil {
		return err
	}
	return s.giveManagers(ctx)
}

// giveManagers gives the fields of a new object back to who managed them. Whoever creates an object gets them all, and the
// next server-side apply of Helm or Flux would conflict with that.
func (s Step) giveManagers(ctx context.Context) error {
	managers := slices.DeleteFunc(s.object.GetManagedFields(), func(e metav1.ManagedFieldsEntry) bool {
		return e.Subresource == "status"
	})
	if len(managers) == 0 {
		return nil
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"managedFields": managers}})
	if err == nil {
		_, err = s.resource.Patch(ctx, s.Name, types.MergePatchType, patch, metav1.PatchOptions{})
	}
	if err != nil {
		return fmt.Errorf("set its field managers: %w", err)
	}
	return nil
}

// reallocate creates a Service whose address or node ports another one has got. refusal is the error of the first try.
func (a *applier) reallocate(ctx context.Context, s Step, refusal error) error {
	for _, drop := range reallocations() {
		service := s.object.DeepCopy()
		drop(service)
		err := s.create(ctx, service)
		if err == nil {
			a.notes = append(a.notes, fmt.Sprintf("Service %s has another address or node port than before: %v",
				s.Name, refusal))
		}
		if !apierrors.IsInvalid(err) {
			return err
		}
	}
	return refusal
}

// giveVolume creates the volume that a claim names, or points the retained one at it.
func (a *applier) giveVolume(ctx context.Context, s Step) error {
	claim, err := s.resource.Get(ctx, s.Name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	ref := &v1.ObjectReference{APIVersion: "v1", Kind: kindClaim, Namespace: claim.GetNamespace(), Name: s.Name,
		UID: claim.GetUID()}
	volumes := a.Client.CoreV1().PersistentVolumes()
	switch {
	case s.volume.create != nil:
		s.volume.create.Spec.ClaimRef = ref
		_, err = volumes.Create(ctx, s.volume.create, metav1.CreateOptions{})
	case s.volume.rebind:
		err = retry.RetryOnConflict(retry.DefaultRetry, func() error {
			pv, err := volumes.Get(ctx, s.volume.name, metav1.GetOptions{})
			if err != nil {
				return err
			}
			if !freeFor(pv, claim) {
				return fmt.Errorf("another claim has got its volume %s meanwhile", pv.Name)
			}
			pv.Spec.ClaimRef = ref
			_, err = volumes.Update(ctx, pv, metav1.UpdateOptions{})
			return err
		})
	}
	return err
}

// targets are the volumes to fill, once their claims are bound.
func (a *applier) targets(ctx context.Context) (map[string]Target, error) {
	all := map[string]Target{}
	for _, s := range a.plan.Steps {
		if s.volume == nil {
			continue
		}
		err := wait.PollUntilContextTimeout(ctx, bindPoll, bindTime, true, func(ctx context.Context) (bool, error) {
			claim, err := s.resource.Get(ctx, s.Name, metav1.GetOptions{})
			if err != nil || field(claim, "status", "phase") == string(v1.ClaimBound) {
				return true, err
			}
			return claims.Bound(ctx, a.Client, a.plan.namespace, s.Name)
		})
		if err != nil {
			return nil, fmt.Errorf("wait until claim %s has its volume: %w; `rookery -n %s describe pvc %s` says more",
				alias.InProject(s.object), err, a.plan.namespace, s.Name)
		}
		if s.volume.files != "" {
			all[s.volume.files] = Target{Volume: s.volume.name, Claim: alias.Name(s.object)}
		}
	}
	return all, nil
}

// adopt gives restored objects the owners that they had, which have new UIDs now.
func (c Cluster) adopt(ctx context.Context, p *Plan) error {
	for _, s := range p.Steps {
		if s.resource == nil || len(s.old.GetOwnerReferences()) == 0 || s.Name != s.old.GetName() {
			continue
		}
		err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
			obj, err := s.resource.Get(ctx, s.Name, metav1.GetOptions{})
			if err != nil || obj.GetAnnotations()[fromAnnotation] != p.from || len(obj.GetOwnerReferences()) > 0 {
				return err
			}
			owners, err := p.owners(ctx, s.old)
			if err != nil || len(owners) == 0 {
				return err
			}
			obj.SetOwnerReferences(owners)
			_, err = s.resource.Update(ctx, obj, metav1.UpdateOptions{})
			return err
		})
		if err != nil && !apierrors.IsNotFound(err) { // else it was refused, which is told
			return fmt.Errorf("give %s %s its owners: %w", s.Kind, s.Name, err)
		}
	}
	return nil
}

// owners are those of an object that are in the plan and in the cluster.
func (p *Plan) owners(ctx context.Context, old *unstructured.Unstructured) (all []metav1.OwnerReference, err error) {
	for _, ref := range old.GetOwnerReferences() {
		i := slices.IndexFunc(p.Steps, func(s Step) bool { return s.resource != nil && s.old.GetUID() == ref.UID })
		if i < 0 {
			continue
		}
		owner, err := p.Steps[i].resource.Get(ctx, ref.Name, metav1.GetOptions{})
		if err != nil {
			return nil, err
		}
		ref.UID = owner.GetUID()
		all = append(all, ref)
	}
	return all, nil
}
