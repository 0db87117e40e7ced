package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/rebalance"
)

// owner is what a pod is one of, as its user has written it: a Deployment, not its ReplicaSet. A pod of none is its own.
type owner struct{ kind, namespace, name string }

func ownerOf(pod *corev1.Pod) owner {
	ref := metav1.GetControllerOfNoCopy(pod)
	if ref == nil {
		return owner{"pod", pod.Namespace, pod.Name}
	}
	if name, is := strings.CutSuffix(ref.Name, "-"+pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey]); is && ref.Kind == "ReplicaSet" {
		return owner{"Deployment", pod.Namespace, name}
	}
	return owner{ref.Kind, pod.Namespace, ref.Name}
}

// podsByOwner has the pods that have not ended and are not being deleted, sorted by name.
func podsByOwner(pods []*corev1.Pod) map[owner][]*corev1.Pod {
	all := map[owner][]*corev1.Pod{}
	for _, pod := range pods {
		if pod.DeletionTimestamp == nil && !podutil.IsPodTerminal(pod) {
			all[ownerOf(pod)] = append(all[ownerOf(pod)], pod)
		}
	}
	for _, pods := range all {
		slices.SortFunc(pods, func(a, b *corev1.Pod) int { return cmp.Compare(a.Name, b.Name) })
	}
	return all
}

// workload is an object that keeps a number of pods running.
type workload struct {
	kind     string
	meta     metav1.Object
	template *corev1.PodTemplateSpec
	want     int32
	observed int64  // the generation that its controller has seen
	refused  string // why its pods are not created, by its conditions
	failed   string // why its update has failed
	updating bool   // within a deadline of its own
}

func (w workload) owner() owner { return owner{w.kind, w.meta.GetNamespace(), w.meta.GetName()} }

func (c comparison) replicated() (all []workload) {
	for _, d := range c.Deployments {
		w := workload{kind: "Deployment", meta: d, template: &d.Spec.Template, want: ptr.Deref(d.Spec.Replicas, 1), observed: d.Status.ObservedGeneration}
		w.updating = d.Status.Replicas > d.Status.UpdatedReplicas
		for _, cond := range d.Status.Conditions {
			switch {
			case cond.Type == appsv1.DeploymentReplicaFailure && cond.Status == corev1.ConditionTrue:
				w.refused = cond.Message
			case cond.Type == appsv1.DeploymentProgressing && cond.Status == corev1.ConditionFalse && w.observed == d.Generation:
				w.failed = cond.Message
			}
		}
		all = append(all, w)
	}
	for _, s := range c.ReplicaSets {
		all = append(all, workload{kind: "ReplicaSet", meta: s, template: &s.Spec.Template, want: ptr.Deref(s.Spec.Replicas, 1), observed: s.Status.ObservedGeneration})
	}
	for _, s := range c.StatefulSets {
		all = append(all, workload{kind: "StatefulSet", meta: s, template: &s.Spec.Template, want: ptr.Deref(s.Spec.Replicas, 1), observed: s.Status.ObservedGeneration})
	}
	for _, s := range c.DaemonSets {
		all = append(all, workload{kind: "DaemonSet", meta: s, template: &s.Spec.Template, want: s.Status.DesiredNumberScheduled, observed: s.Status.ObservedGeneration})
	}
	return slices.DeleteFunc(all, func(w workload) bool { return w.meta.GetDeletionTimestamp() != nil })
}

func (c comparison) workloads(sets []workload) (all []admin.Problem) {
	for _, w := range sets {
		if p, is := c.compare(w); is {
			all = append(all, c.about(w.kind, w.meta, p))
		}
	}
	return all
}

// compare says how a workload differs from what it declares, with the best reason that is known.
func (c comparison) compare(w workload) (p admin.Problem, is bool) {
	pods := c.podsOf[w.owner()]
	if w.kind == "DaemonSet" { // its pod on a dead peer is that peer's problem
		living := slices.DeleteFunc(slices.Clone(pods), func(pod *corev1.Pod) bool { return pod.Spec.NodeName != "" && !c.Alive(pod.Spec.NodeName) })
		w.want, pods = w.want-int32(len(pods)-len(living)), living
	}
	ready := int32(len(slices.DeleteFunc(slices.Clone(pods), func(pod *corev1.Pod) bool { return !podutil.IsPodReady(pod) })))
	count := fmt.Sprintf("has %d of %d pods ready", min(ready, w.want), w.want)
	p, stuck := c.stuck(pods)
	switch {
	case stuck:
		p.What = reasoned(count, p.What)
	case w.refused != "":
		p = admin.Problem{What: reasoned(count, w.refused), Patience: settleTime}
	case w.failed != "":
		p = admin.Problem{What: reasoned("is not updated", w.failed)}
	case w.observed < w.meta.GetGeneration():
		p = admin.Problem{What: reasoned("was changed, and nothing follows", c.warning(w.meta)), Early: admin.Hidden, Patience: settleTime}
	case ready >= w.want || w.updating && ready > 0:
		return p, false
	case int(ready) == len(pods) && !c.ending(w.owner()):
		p = admin.Problem{What: reasoned(count, cmp.Or(c.warning(w.meta), "no more are created")), Early: admin.Hidden, Patience: settleTime}
	default:
		p = admin.Problem{What: reasoned(count, cmp.Or(c.warning(w.meta), "they take long to start or to end")), Early: admin.Hidden, Patience: longTime}
	}
	if ready == 0 && w.want > 0 {
		p.Severity = admin.Critical
	}
	return p, true
}

// ending tells whether a pod of the owner is within its grace period: its successor may wait for it.
func (c comparison) ending(of owner) bool {
	return slices.ContainsFunc(c.Pods, func(pod *corev1.Pod) bool {
		return pod.DeletionTimestamp != nil && pod.DeletionTimestamp.After(c.Now) && ownerOf(pod) == of
	})
}

// stuck is the problem of the first of the pods that does not get on.
func (c comparison) stuck(pods []*corev1.Pod) (admin.Problem, bool) {
	for _, pod := range pods {
		if why, patience := c.trouble(pod); why != "" {
			return admin.Problem{What: "pod " + pod.Name + ": " + why, Do: podCure(pod.Namespace, pod.Name, why), Patience: patience}, true
		}
	}
	return admin.Problem{}, false
}

// trouble is why a pod does not get on, and how long that may pass by itself; empty: it runs, or takes its time.
func (c comparison) trouble(pod *corev1.Pod) (why string, patience time.Duration) {
	switch ready := podutil.IsPodReady(pod); {
	case pod.Spec.NodeName != "" && !c.Alive(pod.Spec.NodeName):
		return "its peer " + pod.Spec.NodeName + " does not answer", settleTime
	case !ready && waitingReason(pod) != "":
		return waitingReason(pod), settleTime
	case restarting(pod, c.Now) != "":
		return restarting(pod, c.Now), settleTime
	case ready || !overdue(pod, c.Now):
		return "", 0
	}
	if why := c.warning(pod); why != "" {
		return why, settleTime
	}
	if pod.Status.Phase == corev1.PodPending {
		return unreadyReason(pod), rebootTime // its image may be large
	}
	return unreadyReason(pod), settleTime
}

const restarted = "has been restarted"

// restarting names a container that is between two crashes: it has failed several times, lately, and after a short run.
func restarting(pod *corev1.Pod, now time.Time) string {
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		last := s.LastTerminationState.Terminated
		if s.RestartCount >= 3 && s.State.Running != nil && last != nil && last.ExitCode != 0 &&
			now.Sub(last.FinishedAt.Time).Abs() < longTime && last.FinishedAt.Sub(last.StartedAt.Time) < longTime {
			return fmt.Sprintf("%s %s %d times, last after %s", s.Name, restarted, s.RestartCount, ending(last))
		}
	}
	return ""
}

// lonePods are the problems of pods that no workload known here stands for.
func (c comparison) lonePods() (all []admin.Problem) {
	known := []string{"Deployment", "ReplicaSet", "StatefulSet", "DaemonSet", "Job"}
	for _, pod := range c.Pods {
		of := ownerOf(pod)
		if slices.Contains(known, of.kind) || pod.DeletionTimestamp != nil || pod.Status.Phase == corev1.PodSucceeded {
			continue
		}
		if pod.Status.Phase == corev1.PodFailed {
			all = append(all, c.about("pod", pod, admin.Problem{Severity: admin.Remark, What: reasoned("has failed", pod.Status.Reason, pod.Status.Message)}))
		} else if why, patience := c.trouble(pod); why != "" {
			all = append(all, c.about("pod", pod, admin.Problem{What: "does not run well: " + why, Do: podCure(pod.Namespace, pod.Name, why), Patience: patience}))
		}
	}
	return all
}

// moves are the workloads of which a pod did not run where rebalancing put it.
func (c comparison) moves(sets []workload) (all []admin.Problem) {
	state, err := rebalance.ReadState(c.Rebalancing)
	if err != nil {
		return []admin.Problem{{ID: "cluster/rebalance", What: "pods are not rebalanced: " + err.Error(), Do: "delete that ConfigMap"}}
	}
	for _, failure := range state.Failures {
		for _, w := range sets {
			if w.meta.GetNamespace() == failure.Namespace && strings.ToLower(w.kind)+"/"+w.meta.GetName() == failure.Workload {
				all = append(all, c.about(w.kind, w.meta, admin.Problem{
					ID: "rebalance", What: reasoned("could not be moved to "+failure.To, failure.Why),
					Do: "mend that, and run `rookery rebalance`; else it is tried again in an hour",
				}))
			}
		}
	}
	return all
}

func (c comparison) autoscalers() (all []admin.Problem) {
	for _, a := range c.Autoscalers {
		for _, cond := range a.Status.Conditions {
			if cond.Type != "ScalingLimited" && cond.Type != "ScaledToZero" && cond.Status == corev1.ConditionFalse && cond.Reason != "ScalingDisabled" {
				all = append(all, c.about("HorizontalPodAutoscaler", a, admin.Problem{
					What: reasoned("does not scale", cond.Message), Early: admin.Hidden, Patience: busyTime,
				}))
				break
			}
		}
	}
	return all
}
