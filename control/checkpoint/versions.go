package checkpoint

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	deploymentutil "k8s.io/kubectl/pkg/util/deployment"

	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/control/rollout"
)

// OptOutAnnotation is "off" on a workload whose updates get no Checkpoint.
const OptOutAnnotation = "rookery.io/checkpoints"

// OptedOut tells whether a workload has that.
func OptedOut(workload metav1.Object) bool {
	return workload.GetAnnotations()[OptOutAnnotation] == "off"
}

// RevisionOf is the [Workload.Revision] of a pod.
func RevisionOf(pod *corev1.Pod) string {
	if kind, _ := workloads.Of(pod); kind == "Deployment" {
		return pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey]
	}
	return pod.Labels[appsv1.ControllerRevisionHashLabelKey]
}

// History is a Deployment, StatefulSet or DaemonSet with the versions that Kubernetes has kept of it.
type History struct {
	// Object is nil if the workload does not exist, or is of another kind.
	Object   metav1.Object
	Template *corev1.PodTemplateSpec
	// Versions has the newest first.
	Versions []Version
}

// Version is a ReplicaSet or a ControllerRevision.
type Version struct {
	// Revision is as in [Workload], and Number as in `rollout history`.
	Revision string
	Number   int64
	Template corev1.PodTemplateSpec
	// Set is the ReplicaSet, if it is one.
	Set *appsv1.ReplicaSet
}

// History reads that of a workload.
func (c *Client) History(ctx context.Context, w Workload) (h History, err error) {
	apps, get := c.api.AppsV1(), metav1.GetOptions{}
	switch w.Kind {
	case "Deployment":
		var d *appsv1.Deployment
		if d, err = apps.Deployments(w.Namespace).Get(ctx, w.Name, get); err == nil {
			h.Object, h.Template = d, &d.Spec.Template
			h.Versions, err = c.replicaSets(ctx, d)
		}
	case "StatefulSet":
		var s *appsv1.StatefulSet
		if s, err = apps.StatefulSets(w.Namespace).Get(ctx, w.Name, get); err == nil {
			h.Object, h.Template = s, &s.Spec.Template
			h.Versions, err = c.controllerRevisions(ctx, s, s.Spec.Selector)
		}
	case "DaemonSet":
		var d *appsv1.DaemonSet
		if d, err = apps.DaemonSets(w.Namespace).Get(ctx, w.Name, get); err == nil {
			h.Object, h.Template = d, &d.Spec.Template
			h.Versions, err = c.controllerRevisions(ctx, d, d.Spec.Selector)
		}
	}
	if err != nil && !apierrors.IsNotFound(err) {
		return History{}, fmt.Errorf("read the history of %s %s/%s: %w", w.Kind, w.Namespace, w.Name, err)
	}
	slices.SortFunc(h.Versions, func(a, b Version) int { return cmp.Compare(b.Number, a.Number) })
	return h, nil
}

func (c *Client) replicaSets(ctx context.Context, d *appsv1.Deployment) (all []Version, err error) {
	own := metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(d.Spec.Selector)}
	list, err := c.api.AppsV1().ReplicaSets(d.Namespace).List(ctx, own)
	for i := 0; err == nil && i < len(list.Items); i++ {
		if set := &list.Items[i]; metav1.IsControlledBy(set, d) {
			const hash = appsv1.DefaultDeploymentUniqueLabelKey
			v := Version{Revision: set.Labels[hash], Template: health.TemplateOf(set), Set: set}
			v.Number, _ = strconv.ParseInt(set.Annotations[deploymentutil.RevisionAnnotation], 10, 64) // else the oldest
			all = append(all, v)
		}
	}
	return all, err
}

func (c *Client) controllerRevisions(ctx context.Context, of metav1.Object, by *metav1.LabelSelector) ([]Version, error) {
	own := metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(by)}
	list, err := c.api.AppsV1().ControllerRevisions(of.GetNamespace()).List(ctx, own)
	if err != nil {
		return nil, err
	}
	var all []Version
	for _, r := range list.Items {
		var patch struct {
			Spec struct{ Template corev1.PodTemplateSpec }
		}
		if !metav1.IsControlledBy(&r, of) || json.Unmarshal(r.Data.Raw, &patch) != nil {
			continue
		}
		v := Version{Revision: r.Name, Number: r.Revision, Template: patch.Spec.Template}
		if _, is := of.(*appsv1.DaemonSet); is {
			v.Revision = r.Labels[appsv1.ControllerRevisionHashLabelKey]
		}
		all = append(all, v)
	}
	return all, nil
}

// Version returns that of a revision, or nil.
func (h History) Version(revision string) *Version {
	if i := slices.IndexFunc(h.Versions, func(v Version) bool { return v.Revision == revision }); i >= 0 {
		return &h.Versions[i]
	}
	return nil
}

// Current is the revision whose pods are to run: that of the template, or the stable one after an automatic rollback.
// It is empty until the workload's controller has seen a new template.
func (h History) Current() string {
	for _, v := range h.Versions {
		if !equality.Semantic.DeepEqual(&v.Template, h.Template) {
			continue
		}
		if m := rollout.MarkOf(v.Set); m != nil && m.Undone != "" && h.Version(m.Stable) != nil {
			return m.Stable
		}
		return v.Revision
	}
	if s, is := h.Object.(*appsv1.StatefulSet); is && s.Status.ObservedGeneration >= s.Generation {
		return s.Status.UpdateRevision // its template has got the defaults of a newer Kubernetes
	}
	return ""
}

// DataRevision is the revision that a workload's data belongs to now, or "" if it has none. last is the newest
// Checkpoint of the workload, or nil; pods are those of its namespace.
func (h History) DataRevision(w Workload, last *Checkpoint, pods []*corev1.Pod) string {
	var oldest *corev1.Pod
	for _, pod := range pods {
		kind, name := workloads.Of(pod)
		if kind == w.Kind && name == w.Name && serves(pod) && h.Version(RevisionOf(pod)) != nil &&
			(oldest == nil || pod.CreationTimestamp.Before(&oldest.CreationTimestamp)) {
			oldest = pod
		}
	}
	if oldest != nil {
		return RevisionOf(oldest)
	}
	if last != nil && (last.RestoredFor(w.Kind, w.Name) && !last.dataOnly() || last.Blocks() ||
		last.Undecided() && !last.Status.Outcome.Started) {
		if was, _ := last.Workload(w.Kind, w.Name); h.Version(was.Revision) != nil {
			return was.Revision
		}
	}
	for _, v := range h.Versions {
		if m := rollout.MarkOf(v.Set); m == nil || m.Passed || m.Served {
			return v.Revision
		}
	}
	if len(h.Versions) == 0 {
		return ""
	}
	return h.Versions[0].Revision
}

// Restored tells whether some or all of its volumes have gone back, or are going.
func (c *Checkpoint) Restored() bool { return c.Holding() || c.Status.Phase == Released }

// Of returns those Checkpoints of a namespace that have a workload, the newest first.
func Of(all []*Checkpoint, kind, name string) []*Checkpoint {
	own := slices.DeleteFunc(slices.Clone(all), func(c *Checkpoint) bool {
		_, has := c.Workload(kind, name)
		return !has
	})
	slices.SortFunc(own, func(a, b *Checkpoint) int {
		return cmp.Or(b.CreationTimestamp.Compare(a.CreationTimestamp.Time), cmp.Compare(b.Name, a.Name))
	})
	return own
}

// Last is the first of [Of] that is not [Checkpoint.Pending], or an earlier one to which the workload's data has gone back
// since; nil: there is none.
func Last(all []*Checkpoint, kind, name string) (last *Checkpoint) {
	at := func(c *Checkpoint) time.Time {
		if c.RestoredFor(kind, name) && c.Status.Restore != nil {
			return c.Status.Restore.At.Time
		}
		return cmp.Or(c.Status.TakenAt, c.Status.Since).Time
	}
	for _, c := range Of(all, kind, name) {
		if !c.Pending() && !c.Unused() && (last == nil || c.RestoredFor(kind, name) && at(c).After(at(last))) {
			last = c
		}
	}
	return last
}

// withRevisions returns the workloads of a namespace with their revisions, and apart from them those that opt out.
func (c *Client) withRevisions(ctx context.Context, namespace string, of []Workload) (in, out []Workload, err error) {
	pods, err := c.Pods(ctx, namespace)
	if err != nil {
		return nil, nil, err
	}
	earlier, err := c.List(ctx, namespace)
	if err != nil && !apierrors.IsNotFound(err) {
		return nil, nil, fmt.Errorf("list the Checkpoints of namespace %s: %w", namespace, err)
	}
	for _, w := range of {
		switch h, err := c.History(ctx, w); {
		case err != nil:
			return nil, nil, err
		case h.Object != nil && OptedOut(h.Object):
			out = append(out, w)
		default:
			w.Revision = h.DataRevision(w, Last(earlier, w.Kind, w.Name), pods)
			in = append(in, w)
		}
	}
	return in, out, nil
}
