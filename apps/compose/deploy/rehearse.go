package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/published"
)

// standIn is where objects are tried whose namespace does not exist yet. Every cluster has it, and like a new namespace
// it has no workloads, no quota and no Pod Security level.
const standIn = metav1.NamespacePublic

// rehearse tries all changes by dry runs, which decide their actions. It returns all that the API would refuse.
func (u *upgrade) rehearse(ctx context.Context) error {
	found := make([][]compose.Finding, len(u.changes))
	err := each(u.changes, func(i int, c *change) error {
		err := u.try(context.WithValue(ctx, subjectKey{}, c.path()), c)
		switch {
		case err == nil, u.doesWithout(c, err):
		case apierrors.IsForbidden(err) && c.want.GetKind() == kindNamespace && u.exists:
			u.withoutNamespace(c)
		case apierrors.IsForbidden(err) || apierrors.IsInvalid(err) || apierrors.IsBadRequest(err) ||
			apierrors.IsRequestEntityTooLargeError(err):
			f := refusal(c.path(), "%s", strings.ReplaceAll(messageOf(err), standIn, u.Namespace))
			if apierrors.HasStatusCause(err, published.NotAllowed) {
				f.Lacks = compose.RightToPublish
			}
			found[i] = append(found[i], f)
		default:
			return fmt.Errorf("try %s: %w", c.key(), err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	clashes, err := u.clashes()
	if err != nil {
		return err
	}
	taken, err := u.checkNames(ctx)
	if err != nil {
		return err
	}
	return refused(slices.Concat(slices.Concat(found...), clashes, taken))
}

func messageOf(err error) string {
	var status apierrors.APIStatus
	if errors.As(err, &status) {
		return status.Status().Message
	}
	return ""
}

// try decides the action of a change, and fails if the API would refuse it.
func (u *upgrade) try(ctx context.Context, c *change) error {
	kind := c.want.GetKind()
	switch {
	case c.live == nil:
		c.action, c.newPods = create, c.planned != nil
		if err := u.tryNew(ctx, c.want, false); err != nil {
			return err
		}
	case u.options.NoRecreate && c.running != nil:
	case kind == kindJob && c.running.Hash != c.planned.Hash:
		c.action, c.newPods = replace, true
		if err := u.tryNew(ctx, c.want, true); err != nil {
			return err
		}
	case kind == kindJob:
		if c.live.GetAnnotations()[container.DescriptionAnnotation] != c.want.GetAnnotations()[container.DescriptionAnnotation] {
			c.action = update
		}
	default:
		if err := u.tryUpdate(ctx, c, 5); err != nil {
			return err
		}
	}
	if u.exists && c.planned != nil && (c.newPods || c.running.Stopped) {
		return u.tryPod(ctx, c)
	}
	return nil
}

func (u *upgrade) tryUpdate(ctx context.Context, c *change, tries int) error {
	applied, err := u.apply(ctx, c.want, u.Namespace, true)
	switch {
	case apierrors.IsInvalid(err) && c.want.GetKind() == kindService: // such as one that becomes headless
		c.action = replace
		return u.tryNew(ctx, c.want, true)
	case apierrors.IsInvalid(err) && c.running != nil && len(templateEditors(c.live)) > 0:
		c.action, c.newPods = update, true // the plan does not fit what the editors have added, which will go
		return u.tryNew(ctx, c.want, true)
	case err != nil:
		return err
	}
	if applied.GetResourceVersion() != c.live.GetResourceVersion() && differs(c.live, applied) && tries > 1 {
		// What differs may be a controller's write since the list.
		if c.live, err = u.resource(c.want.GetKind(), u.Namespace).Get(ctx, c.want.GetName(), metav1.GetOptions{}); err != nil {
			return err
		}
		return u.tryUpdate(ctx, c, tries-1)
	}
	if differs(c.live, applied) || len(templateEditors(c.live)) > 0 {
		c.action = update
	}
	c.newPods = c.running != nil &&
		!equality.Semantic.DeepEqual(field(c.live, templatePath()...), field(applied, templatePath()...))
	return nil
}

// tryNew tries to create an object; one whose name is taken, under another.
func (u *upgrade) tryNew(ctx context.Context, want *object, taken bool) error {
	o := want.DeepCopy()
	if !u.exists && o.GetKind() != kindNamespace {
		o.SetNamespace(standIn)
	}
	if taken {
		o.SetGenerateName(o.GetName())
		o.SetName("")
	}
	// A dry run of creating costs the server less than one of applying.
	_, err := u.resource(o.GetKind(), o.GetNamespace()).Create(ctx, o, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
	if apierrors.IsAlreadyExists(err) { // it was admitted; a terminating claim has the name, or the stand-in has such an object
		return nil
	}
	return err
}

// tryPod tries a pod of the workload's template: Pod Security, quotas and LimitRanges refuse only pods.
func (u *upgrade) tryPod(ctx context.Context, c *change) error {
	pod := &v1.Pod{ObjectMeta: *c.planned.Template.ObjectMeta.DeepCopy(), Spec: *c.planned.Template.Spec.DeepCopy()}
	pod.GenerateName = c.planned.Name + "-"
	for i, v := range pod.Spec.Volumes {
		if claimref.Borrowed(&v) != "" { // it is lent only when nothing was refused
			pod.Spec.Volumes[i].VolumeSource = claimref.Source(v.Name)
		}
	}
	admitted, err := u.api.CoreV1().Pods(u.Namespace).Create(ctx, pod, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
	if err == nil {
		c.admitted = admitted
	}
	// All of these are Forbidden, and differ only in their messages.
	switch message := messageOf(err); {
	case strings.Contains(message, "cannot create resource"): // the user may not, but the controller may
	case lacksAccount(err):
	case strings.Contains(message, "exceeded quota") && c.running != nil && !c.running.Stopped:
		// The pod that it replaces still counts.
	default:
		return err
	}
	return nil
}

// lacksAccount tells whether a pod was refused because its namespace is too new to have a ServiceAccount.
func lacksAccount(err error) bool {
	return strings.Contains(messageOf(err), "error looking up service account")
}

// clashes are published ports that a service which is left alone holds. Admission lets a port move within a namespace.
func (u *upgrade) clashes() (found []compose.Finding, _ error) {
	for _, held := range filter(u.before.objects.of(kindService), u.made) {
		holder := first(u.others, func(w *workload) bool { return w.Name == workloadOf(held) })
		if holder == nil {
			continue
		}
		theirs, err := portsOf(held)
		if err != nil {
			return nil, err
		}
		for _, c := range filter(u.changes, func(c *change) bool { return c.want.GetKind() == kindService }) {
			ours, err := portsOf(c.want)
			if err != nil {
				return nil, err
			}
			if port, clash := firstOverlap(ours, theirs); clash {
				found = append(found, refusal(c.path(), "port %s is still published by service %s: "+
					"take that one into this `up`, or add --remove-orphans if it is no longer in the file",
					port, holder.Services[0].Service))
			}
		}
	}
	return found, nil
}

func portsOf(o *object) ([]container.Port, error) {
	service, err := typed[v1.Service](o)
	if err != nil {
		return nil, err
	}
	return container.PortsOf(service)
}

func firstOverlap(some, others []container.Port) (string, bool) {
	for _, a := range some {
		for _, b := range others {
			if both, clash := a.Overlap(b.Port); clash {
				return both.String(), true
			}
		}
	}
	return "", false
}
