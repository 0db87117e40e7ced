package health

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// NoPlace is the leader's condition of a pod that the scheduler has refused. It is false while the cluster does something
// that may give the pod a peer, which its message names, and true when there has been nothing of that for a while.
const NoPlace corev1.PodConditionType = "rookery.io/no-place"

// Outlook is what the cluster expects of a start. It needs no clock: who tries also judges how long to try.
type Outlook int

// The outlooks.
const (
	OnItsWay   Outlook = iota
	Unreported         // whoever would know is silent: not yet informed, unreachable, or of an earlier version
	Stuck              // it takes a person, although the cluster goes on trying
)

// Start is the verdict on something that has yet to start. The zero value: it only takes its time.
type Start struct {
	Outlook Outlook
	// Why is for people, and may be empty.
	Why string
	// Unplaced: the pod has no peer that works.
	Unplaced bool
}

// OfStart judges a container that has not run yet, or has an order to start.
func OfStart(pod *corev1.Pod, container string) Start {
	switch {
	case Silenced(pod):
		why := "waits for " + pod.Spec.NodeName + ", which is unreachable or cannot do its work: see `rookery status`"
		return Start{Outlook: Unreported, Why: why, Unplaced: true}
	case pod.Status.Phase == corev1.PodFailed:
		return Start{Outlook: Stuck, Why: pod.Status.Reason + ": " + pod.Status.Message}
	case pod.Spec.NodeName == "":
		return ofPlacement(pod)
	}
	switch o, current := reportedObstacle(pod, container); {
	case !current:
		return Start{Outlook: Unreported}
	case o.Blocked:
		return Start{Outlook: Stuck, Why: o.Message}
	case o.Message != "":
		return Start{Why: o.Message}
	}
	if v := Obstacle(pod); v.Grade >= Blocked && !v.Crashed || v.Reason == Fenced {
		return Start{Outlook: Unreported, Why: v.Why}
	}
	if condition(pod, corev1.PodReadyToStartContainers).Status != corev1.ConditionTrue {
		return Start{Outlook: Unreported}
	}
	return Start{Why: podoptions.Waits(pod)}
}

func ofPlacement(pod *corev1.Pod) Start {
	scheduled, noPlace := condition(pod, corev1.PodScheduled), condition(pod, NoPlace)
	switch {
	case len(pod.Spec.SchedulingGates) > 0 && scheduled.Message == podoptions.Waits(pod): // not the API's own text
		return Start{Why: scheduled.Message}
	case len(pod.Spec.SchedulingGates) > 0:
		return Start{}
	case Reason(scheduled.Reason) != Unschedulable:
		return Start{Outlook: Unreported}
	case noPlace.Status == corev1.ConditionFalse:
		return Start{Why: noPlace.Message}
	case noPlace.Status == corev1.ConditionTrue:
		return Start{Outlook: Stuck, Why: WithoutPreemption(scheduled.Message), Unplaced: true}
	}
	return Start{Outlook: Unreported, Why: WithoutPreemption(scheduled.Message), Unplaced: true}
}

// reportedObstacle is not current if a later order has the peer try again.
func reportedObstacle(pod *corev1.Pod, container string) (_ podoptions.Obstacle, current bool) {
	o := podoptions.ReportOf(pod, container).Obstacle
	return o, o.Message == "" || o.Order == podoptions.OrderOf(pod, container).ID
}

// ofReport is the verdict on what a container's peer reports of it.
func ofReport(pod *corev1.Pod, container string) Verdict {
	switch o, current := reportedObstacle(pod, container); {
	case !current || o.Message == "":
		return Verdict{}
	case o.Blocked:
		return Verdict{Grade: Blocked, Reason: Reason(o.Reason), Why: o.Message}
	default:
		return Verdict{Grade: Waiting, Reason: Reason(o.Reason), Why: o.Message}
	}
}

// condition is the zero value if the pod has none of that type.
func condition(pod *corev1.Pod, kind corev1.PodConditionType) corev1.PodCondition {
	if i := slices.IndexFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == kind }); i >= 0 {
		return pod.Status.Conditions[i]
	}
	return corev1.PodCondition{}
}
