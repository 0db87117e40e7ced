package apply

import (
	"context"
	"errors"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/render"
)

// Preview is what applying a revision would do.
type Preview struct {
	// Items are all that the revision has, for the inventory. Of the objects in a release, they have those with data.
	Items []delivery.Item
	// Changes are the Items that would be written.
	Changes []Change
	// Members are the objects of Compose projects that would be written or deleted.
	Members []Change
	// Pods are the revision's pod templates.
	Pods []Pod
	// Workloads are its Deployments, StatefulSets, DaemonSets, Jobs and CronJobs, also those in releases and projects.
	Workloads []delivery.Item
	// Claims are those that their templates mount.
	Claims []delivery.Item
	// Warnings are doubts of the API server and of the translation of Compose projects.
	Warnings []string

	pass *pass
}

// Action is what happens to an Item.
type Action string

// The Actions.
const (
	Create Action = "Create"
	Update Action = "Update"
	Delete Action = "Delete"
	Leave  Action = "Leave behind"
)

// Change is an Item that differs from the cluster's.
type Change struct {
	delivery.Item
	Action Action
	// Diff is a unified diff, without the values of Secrets.
	Diff string
}

// standIn is where objects are tried whose namespace does not exist yet. Every cluster has it, and like a new namespace
// it has no quota and no Pod Security level.
const standIn = metav1.NamespacePublic

// rehearsal is the dry run of a revision.
type rehearsal struct {
	*pass
	*revision
	// lacking tells, by name, whether a namespace is one that the revision creates.
	lacking memo[bool]
	// redefined tells, by the name of its CustomResourceDefinition, whether the revision changes a kind.
	redefined memo[bool]
}

// Preview is a server-side dry run of all objects. It changes nothing, and fails with all that the API would refuse.
func (a *Applier) Preview(ctx context.Context, contents *render.Contents) (*Preview, error) {
	preview, err := a.begin().preview(ctx, contents)
	if err != nil {
		return nil, contents.Conceal(a.adviseRights(ctx, contents, adviseMove(err)))
	}
	for i, warning := range preview.Warnings {
		preview.Warnings[i] = contents.Shown(warning)
	}
	for _, changes := range [][]Change{preview.Changes, preview.Members} {
		for i, change := range changes {
			changes[i].Diff = contents.Shown(change.Diff)
		}
	}
	return preview, nil
}

func (p *pass) preview(ctx context.Context, contents *render.Contents) (*Preview, error) {
	r, err := p.read(ctx, contents)
	if err != nil {
		return nil, err
	}
	h := &rehearsal{pass: p, revision: r}
	everything := r.all()
	for _, rel := range r.releases {
		for _, hook := range rel.hooks {
			everything, p.declared[itemOf(hook)] = append(everything, hook), hook
		}
	}
	preview := &Preview{Items: r.items(contents), pass: p}
	preview.Changes, err = h.changes(ctx, r.objects)
	errs := []error{p.createNamespaces(ctx, r.implied, metav1.DryRunAll), err}
	for _, rel := range r.releases {
		changes, err := h.releaseChanges(ctx, rel)
		preview.Changes, errs = append(preview.Changes, changes...), append(errs, p.about(rel.item, err))
	}
	errs = append(errs, h.addWorkloads(ctx, preview, everything, nil))
	for _, model := range contents.Projects {
		errs = append(errs, p.about(projectItem(model), h.addProject(ctx, preview, model)))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	if err := h.checkSwaps(ctx, preview); err != nil {
		return nil, err
	}
	preview.Warnings = slices.Sorted(slices.Values(p.warnings))
	return preview, nil
}

func (h *rehearsal) changes(ctx context.Context, objects []*object) ([]Change, error) {
	changes := make([]Change, len(objects))
	err := eachObject(objects, func(i int, o *object) error {
		t, err := h.try(ctx, o)
		if err == nil && t.step != keep {
			changes[i] = Change{Item: itemOf(o), Action: actionFor(t.live != nil)}
			changes[i].Diff, err = diff(t.live, t.after)
			err = errors.Join(err, h.tryPod(ctx, o))
		}
		return h.about(itemOf(o), err)
	})
	return filter(changes, func(c Change) bool { return c.Action != "" }), err
}

func actionFor(exists bool) Action {
	if exists {
		return Update
	}
	return Create
}

// try is the dry run of one object. What only the rest of the revision makes possible is taken to succeed.
func (h *rehearsal) try(ctx context.Context, want *object) (trial, error) {
	ctx = context.WithValue(ctx, warningsKey{}, func(text string) { h.warn(itemOf(want), "%s", text) })
	t := trial{step: create}
	resource, err := h.resourceOf(want)
	if err == nil {
		t, err = h.compare(ctx, resource, want)
	}
	if err == nil && t.step == create {
		err = h.tryNew(ctx, want)
	}
	if err == nil {
		return t, nil
	}
	if excused, failure := h.excuses(ctx, want, err); !excused {
		return t, errors.Join(err, failure)
	}
	return trial{step: update, live: t.live, after: want}, nil
}

func (h *rehearsal) tryNew(ctx context.Context, want *object) error {
	namespace := want.GetNamespace()
	lacking, err := h.lacking.get(namespace, func() (bool, error) {
		if h.declared[newItem(kindNamespace, "", namespace)] == nil && !slices.Contains(h.implied, namespace) {
			return false, nil
		}
		return h.lacksNamespace(ctx, namespace)
	})
	if err != nil {
		return err
	}
	if lacking {
		want = want.DeepCopy()
		want.SetNamespace(standIn)
	}
	resource, err := h.resourceOf(want)
	if err != nil {
		return err
	}
	options := metav1.CreateOptions{DryRun: dryRunAll(), FieldValidation: metav1.FieldValidationStrict}
	_, err = resource.Create(ctx, want, options)
	switch status, _ := errors.AsType[*apierrors.StatusError](err); {
	case apierrors.IsAlreadyExists(err), lacking && apierrors.IsForbidden(err):
		return nil
	case lacking && status != nil:
		status.ErrStatus.Message = strings.ReplaceAll(status.ErrStatus.Message, standIn, namespace)
	}
	return err
}

// excuses tells whether a dry run may have failed only because the rest of the revision is not applied.
func (h *rehearsal) excuses(ctx context.Context, want *object, err error) (bool, error) {
	if _, fromAPI := errors.AsType[*apierrors.StatusError](err); !fromAPI && !meta.IsNoMatchError(err) || Temporary(err) {
		return false, nil
	}
	switch crd := h.kinds[want.GroupVersionKind().GroupKind()]; {
	case unanswered(err) && h.hasWebhooks():
		h.warn(itemOf(want), "could not be checked: %v", err)
		return true, nil
	case crd != nil && !apierrors.IsForbidden(err) && serves(crd, want.GroupVersionKind().Version):
		return h.redefined.get(crd.GetName(), func() (bool, error) {
			resource, err := h.resourceOf(crd)
			if err != nil {
				return false, err
			}
			t, err := h.compare(ctx, resource, crd)
			return err == nil && t.step != keep, nil // its own dry run reports an error
		})
	case kindOf(want) == kindService:
		predecessors, err := h.predecessors(ctx, want, err)
		return len(predecessors) > 0, err
	case want.GroupVersionKind().Group == rbacGroup && apierrors.IsNotFound(err):
		role := newItem(text(want, "roleRef", "kind")+"."+rbacGroup, "", text(want, "roleRef", "name"))
		if role.Kind == "Role" {
			role.Namespace = want.GetNamespace()
		}
		return h.declared[role] != nil, nil
	}
	return kindOf(want) == kindPod && lacksAccount(err), nil
}

func (h *rehearsal) hasWebhooks() bool {
	return slices.ContainsFunc(h.all(), func(o *object) bool { return stageOf(itemOf(o)) == webhooks })
}

// serves tells whether a CustomResourceDefinition has this version.
func serves(crd *object, version string) bool { return slices.Contains(versionsOf(crd), version) }

func versionsOf(crd *object) (names []string) {
	versions, _ := field(crd, "spec", "versions").([]any)
	for _, version := range versions {
		if fields, _ := version.(map[string]any); fields["served"] == true {
			names = append(names, text(&object{Object: fields}, "name"))
		}
	}
	return names
}
