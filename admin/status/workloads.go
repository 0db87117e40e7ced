package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/control/rebalance"
)

// owner is what a pod is one of, as its user has written it: a Deployment, not its ReplicaSet. A pod of none is its own.
type owner struct{ kind, namespace, name string }

func ownerOf(pod *corev1.Pod) owner {
	kind, name := workloads.Of(pod)
	if metav1.GetControllerOfNoCopy(pod) == nil {
		kind = "pod" // as problems name it
	}
	return owner{kind, pod.Namespace, name}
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
type workload struct{ health.Workload }

func (w workload) owner() owner { return owner{w.Kind, w.GetNamespace(), w.GetName()} }

// updating tells whether it is, within a deadline of its own.
func (w workload) updating() bool {
	d, is := w.Object.(*appsv1.Deployment)
	return is && d.Status.Replicas > d.Status.UpdatedReplicas
}

func (c comparison) replicated() []workload {
	return slices.Concat(viewed(c.Deployments), viewed(c.ReplicaSets), viewed(c.StatefulSets), viewed(c.DaemonSets))
}

// viewed leaves out those that are being deleted.
func viewed[T metav1.Object](objects []T) (all []workload) {
	for _, o := range objects {
		if o.GetDeletionTimestamp() == nil {
			all = append(all, workload{health.WorkloadOf(o)})
		}
	}
	return all
}

func (c comparison) workloads(sets []workload) (all []adminwire.Problem) {
	for _, w := range sets {
		if p, is := c.compare(w); is {
			if p.Cure.Action != adminwire.CureUncordon { // then no update is to blame
				p.Cure = cmp.Or(c.updateCure(w), p.Cure)
			}
			p = c.about(w.Kind, w.Object, c.surgeAdvice(w, p))
			if p.Cure.Action == adminwire.CureUndo {
				p.Do += c.undoAdvice(w)
			}
			all = append(all, p)
		}
	}
	return all
}

// compare says how a workload differs from what it declares, with the best reason that is known.
func (c comparison) compare(w workload) (p adminwire.Problem, is bool) {
	pods := c.podsOf[w.owner()]
	if w.Kind == "DaemonSet" { // its pod on a dead peer is that peer's problem
		living := slices.DeleteFunc(slices.Clone(pods), func(pod *corev1.Pod) bool { return pod.Spec.NodeName != "" && !c.Alive(pod.Spec.NodeName) })
		// Its controller may have stopped counting that peer already.
		w.Wanted, pods = max(w.Wanted-int32(len(pods)-len(living)), min(w.Wanted, int32(len(living)))), living
	}
	ready := int32(len(slices.DeleteFunc(slices.Clone(pods), func(pod *corev1.Pod) bool {
		return !podutil.IsPodReady(pod) && !podoptions.Done(pod)
	})))
	if !w.updating() && ready >= w.Wanted && slices.ContainsFunc(pods, podoptions.Done) {
		w.Failure = "" // its progress deadline passes, because they are never available
	}
	if w.Held().Reason != "" {
		w.Failure = "" // the hold is a problem of its own, with the reason
	}
	units, rollout := "pods", "rollout"
	if c.composed[w.owner()].exists() {
		units, rollout = "containers", "update"
	}
	count := fmt.Sprintf("has %d of %d %s ready", min(ready, w.Wanted), w.Wanted, units)
	p, stuck := c.stuck(pods)
	switch node, ended := w.Template.Spec.NodeName, c.endedLately(w.owner()); {
	case stuck && w.updating():
		p.What = reasoned(count+", and its "+rollout+" is not progressing", p.What)
	case stuck:
		p.What = reasoned(count, p.What)
	case node != "" && w.Wanted > 0 && !slices.ContainsFunc(c.Nodes, func(n *corev1.Node) bool { return n.Name == node }):
		p = adminwire.Problem{What: reasoned(count, "its nodeName is "+node+", and there is no such Node"), Patience: settleTime}
	case ended != "":
		p = adminwire.Problem{What: reasoned("has "+units+" that keep failing", ended)}
	case w.Kind == "DaemonSet" && w.Wanted == 0 && w.Object.(*appsv1.DaemonSet).Status.ObservedGeneration > 0:
		return adminwire.Problem{Severity: adminwire.Remark, What: "runs on no machine"}, true
	case w.Refused != "":
		p = adminwire.Problem{What: reasoned(count, w.Refused), Patience: settleTime}
	case w.Failure != "":
		p = adminwire.Problem{What: reasoned(count+", and is not updated", w.Failure, c.initialising(pods), c.awaiting(pods...)), Do: retryCure(w.Object)}
	case !w.Observed:
		p = adminwire.Problem{What: reasoned("was changed, but its "+rollout+" has not started",
			c.warning(w.Object)), Early: adminwire.Hidden, Patience: settleTime}
	case ready >= w.Wanted || w.updating() && ready > 0:
		return p, false
	case int(ready) == len(pods) && !c.terminating(w.owner()):
		why := cmp.Or(c.warning(w.Object), c.overdue(w.owner()), "the missing "+units+" are not being created")
		p = adminwire.Problem{What: reasoned(count, why), Patience: settleTime}
		// StatefulSets and DaemonSets have no condition for a pod that is refused.
		if !slices.ContainsFunc(c.events(w.Object), func(e corev1.Event) bool { return e.Reason == "FailedCreate" }) {
			p.Early = adminwire.Hidden
		}
	case c.awaiting(pods...) != "":
		p = adminwire.Problem{What: reasoned(count, c.awaiting(pods...)), Early: adminwire.Remark, Patience: longTime}
	case c.initialising(pods) != "":
		p = adminwire.Problem{What: reasoned(count, c.initialising(pods)), Early: adminwire.Remark, Patience: longTime}
	default:
		p = adminwire.Problem{What: reasoned(count, cmp.Or(c.warning(w.Object), "its "+units+" are slow to start or stop")),
			Early: adminwire.Hidden, Patience: longTime}
	}
	if ready == 0 && w.Wanted > 0 && !c.restoring(w) {
		p.Severity = adminwire.Critical
	}
	return p, true
}

// lonePods are the problems of pods that no workload known here stands for.
func (c comparison) lonePods() (all []adminwire.Problem) {
	known := []string{"Deployment", "ReplicaSet", "StatefulSet", "DaemonSet", "Job"}
	for _, pod := range c.Pods {
		of := ownerOf(pod)
		if slices.Contains(known, of.kind) || pod.DeletionTimestamp != nil || pod.Status.Phase == corev1.PodSucceeded {
			continue
		}
		if pod.Status.Phase == corev1.PodFailed {
			all = append(all, c.about("pod", pod, adminwire.Problem{
				Severity: adminwire.Remark, What: reasoned("has failed", pod.Status.Reason, pod.Status.Message),
				Do:   "read its log with " + command("logs", pod) + ", then delete it: " + command("delete pod", pod),
				Cure: adminwire.Cure{Action: adminwire.CureDelete, Label: "Delete the pod"},
			}))
		} else if o, patience := c.trouble(pod); o.why != "" {
			p := o.problem("is not healthy: ", pod)
			p.Patience = patience
			all = append(all, c.about("pod", pod, p))
		}
	}
	return all
}

// moves are the workloads of which a pod did not run where rebalancing put it.
func (c comparison) moves(sets []workload) (all []adminwire.Problem) {
	state, err := rebalance.ReadState(c.Rebalancing)
	if err != nil {
		return []adminwire.Problem{{ID: "cluster/rebalance", What: "pods are not rebalanced: " + err.Error(), Do: "delete that ConfigMap"}}
	}
	for _, failure := range state.Failures {
		for _, w := range sets {
			if w.GetNamespace() == failure.Namespace && strings.ToLower(w.Kind)+"/"+w.GetName() == failure.Workload {
				all = append(all, c.about(w.Kind, w.Object, adminwire.Problem{
					ID: "rebalance", What: reasoned("could not be moved to "+failure.To, failure.Why),
					Do: "check that the pod can run on " + failure.To + ", then run `rookery rebalance`, " +
						"or wait an hour for the next try",
					Cure: adminwire.Cure{Action: adminwire.CureRebalance, Label: "Rebalance"},
				}))
			}
		}
	}
	return all
}

func (c comparison) autoscalers() (all []adminwire.Problem) {
	for _, a := range c.Autoscalers {
		for _, cond := range a.Status.Conditions {
			if cond.Type != "ScalingLimited" && cond.Type != "ScaledToZero" && cond.Status == corev1.ConditionFalse && cond.Reason != "ScalingDisabled" {
				all = append(all, c.about("HorizontalPodAutoscaler", a, adminwire.Problem{
					What: reasoned("does not scale", cond.Message), Early: adminwire.Hidden, Patience: busyTime,
				}))
				break
			}
		}
	}
	return all
}
