package rebalance

import (
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	deploymentutil "k8s.io/kubernetes/pkg/controller/deployment/util"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/deviceclaims"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/control/rollout"
)

// Annotation of a workload or a pod is "off" to keep its pods where they are. "on" is the default.
const Annotation = "rookery.io/rebalance"

// safeToEvict is "false" on pods that Kubernetes' cluster autoscaler must not move. Charts set it for the same reasons.
const safeToEvict = "cluster-autoscaler.kubernetes.io/safe-to-evict"

// readyTimeout is how long a new pod has to become Ready: the default of a Deployment's progressDeadlineSeconds.
const readyTimeout = 10 * time.Minute

// workload is a StatefulSet, or a Deployment as seen from one of its ReplicaSets.
type workload struct {
	health.Workload
	set  *appsv1.ReplicaSet // nil for a StatefulSet
	pods []*corev1.Pod      // active, and not in surplus

	available int32
	updating  bool
	// noSurge is why no further pod may run for a while; "": one may. mayDip: one replica may be missing for a while.
	noSurge string
	mayDip  bool

	minReady, deadline time.Duration
}

func workloadsOf(f Facts) map[types.UID]*workload {
	all, sets := map[types.UID]*workload{}, map[types.UID][]*appsv1.ReplicaSet{}
	for _, set := range f.ReplicaSets {
		sets[ownerOf(set)] = append(sets[ownerOf(set)], set)
	}
	for _, d := range f.Deployments {
		for _, set := range sets[d.UID] {
			if d.DeletionTimestamp == nil && set.DeletionTimestamp == nil {
				all[set.UID] = ofDeployment(d, set, sets[d.UID])
			}
		}
	}
	for _, s := range f.StatefulSets {
		if s.DeletionTimestamp == nil {
			all[s.UID] = ofStatefulSet(s)
		}
	}
	return all
}

func ofDeployment(d *appsv1.Deployment, set *appsv1.ReplicaSet, sets []*appsv1.ReplicaSet) *workload {
	w := &workload{
		Workload: health.WorkloadOf(d), set: set, available: set.Status.AvailableReplicas,
		minReady: time.Duration(d.Spec.MinReadySeconds) * time.Second, deadline: readyTimeout,
	}
	if w.Template = &set.Spec.Template; deploymentutil.HasProgressDeadline(d) {
		w.deadline = time.Duration(*d.Spec.ProgressDeadlineSeconds) * time.Second
	}
	w.updating = d.Spec.Paused || !w.Observed || ptr.Deref(set.Spec.Replicas, 1) != w.Wanted ||
		slices.ContainsFunc(sets, func(other *appsv1.ReplicaSet) bool { return other != set && rivals(other, set) })
	if !deploymentutil.IsRollingUpdate(d) || d.Spec.Strategy.RollingUpdate == nil {
		w.noSurge, w.mayDip = "its strategy is Recreate", w.Wanted > 1
		return w
	}
	if w.mayDip = w.Wanted > 1 && deploymentutil.MaxUnavailable(*d) > 0; deploymentutil.MaxSurge(*d) == 0 {
		w.noSurge = "its maxSurge is 0"
	}
	return w
}

// rivals tells whether another version has pods, or is about to get them.
func rivals(other, set *appsv1.ReplicaSet) bool {
	if ptr.Deref(other.Spec.Replicas, 1) > 0 || other.Status.Replicas > 0 {
		return true
	}
	theirs, err1 := deploymentutil.Revision(other)
	ours, err2 := deploymentutil.Revision(set)
	mark := rollout.MarkOf(other)
	return err1 == nil && err2 == nil && theirs > ours && (mark == nil || mark.Undone == "")
}

func ofStatefulSet(s *appsv1.StatefulSet) *workload {
	w := health.WorkloadOf(s)
	return &workload{
		Workload: w, available: s.Status.AvailableReplicas, updating: !w.Observed || s.Status.UpdatedReplicas != w.Wanted,
		noSurge: "it belongs to a StatefulSet", mayDip: w.Wanted > 1,
		minReady: time.Duration(s.Spec.MinReadySeconds) * time.Second, deadline: readyTimeout,
	}
}

func (w *workload) name() string { return strings.ToLower(w.Kind) + "/" + w.GetName() }

// subject is what its events are about.
func (w *workload) subject() runtime.Object { return w.Object.(runtime.Object) }

// on counts its pods on a node.
func (w *workload) on(node string) (n int) {
	for _, pod := range w.pods {
		if pod.Spec.NodeName == node {
			n++
		}
	}
	return n
}

// whole tells whether it has all its replicas, and they are Ready.
func (w *workload) whole() bool {
	return len(w.pods) == int(w.Wanted) && !slices.ContainsFunc(w.pods, func(pod *corev1.Pod) bool { return !ready(pod) })
}

// optedOut tells whether any of these annotations keeps a pod in place. A wrong value does, and is an error.
func optedOut(annotations ...map[string]string) (off bool, err error) {
	for _, a := range annotations {
		v, has := a[Annotation]
		if has && v != "on" && v != "off" {
			return true, fmt.Errorf(`the annotation %s is %.40q, which counts as "off": write "off" or "on"`, Annotation, v)
		}
		off = off || v == "off"
	}
	return off, nil
}

// fixed says why a pod is never moved, apart from its volumes; "": it may be. w may be nil.
func fixed(pod *corev1.Pod, w *workload) string {
	if w == nil {
		return "only pods of Deployments and StatefulSets move"
	}
	switch off, err := optedOut(w.GetAnnotations(), pod.Annotations); {
	case err != nil:
		return err.Error()
	case off:
		return fmt.Sprintf(`the annotation %s is "off"`, Annotation)
	case slices.ContainsFunc(pod.Spec.Containers, func(c corev1.Container) bool {
		return podoptions.StateOf(pod, c.Name).Stays || podoptions.OrderOf(pod, c.Name).Verb.Halts()
	}):
		return "it has a container that has ended, and is not to run again"
	case deviceclaims.Any(pod): // a successor is bound without the scheduler, which alone allocates
		return "it has the devices of a ResourceClaim"
	case pod.Annotations[safeToEvict] == "false":
		return fmt.Sprintf(`the annotation %s is "false"`, safeToEvict)
	}
	switch spec := &w.Template.Spec; {
	case spec.NodeName != "":
		return "its template names the node"
	case len(foreignGates(spec)) > 0, spec.SchedulerName != "" && spec.SchedulerName != corev1.DefaultSchedulerName:
		return "it has scheduling gates or a scheduler of its own"
	}
	return ""
}

// busy says why a pod does not move for now; "": it may.
func (c *cluster) busy(pod *corev1.Pod, w *workload) string {
	switch {
	case w.updating:
		return w.name() + " is being updated or scaled, or is paused"
	case !w.whole() || w.available < w.Wanted:
		return "not all replicas of " + w.name() + " are available"
	}
	for _, a := range c.Autoscalers {
		target := a.Spec.ScaleTargetRef
		if a.Namespace == pod.Namespace && target.Kind == w.Kind && target.Name == w.GetName() &&
			a.Status.DesiredReplicas != 0 && (a.Status.DesiredReplicas != w.Wanted || a.Status.CurrentReplicas != w.Wanted) {
			return "HorizontalPodAutoscaler " + a.Name + " is changing its replicas"
		}
	}
	return c.budgeted(pod)
}

// budgeted says why a pod may not be evicted now; "": it may.
func (c *cluster) budgeted(pod *corev1.Pod) string {
	covered := false
	for _, b := range c.Budgets {
		selector, err := metav1.LabelSelectorAsSelector(b.Spec.Selector)
		switch {
		case b.Namespace != pod.Namespace || err != nil || !selector.Matches(labels.Set(pod.Labels)): // as the eviction API
		case b.Status.DisruptionsAllowed < 1 || b.Status.ObservedGeneration < b.Generation:
			return "PodDisruptionBudget " + b.Name + " allows no disruption"
		case covered:
			return "it has several PodDisruptionBudgets, so it cannot be evicted"
		default:
			covered = true
		}
	}
	return ""
}
