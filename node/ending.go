package node

import (
	"strconv"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica/rerun"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/runtime"
)

// ending is why a pod ends, and how far it has come. The zero value belongs to a pod that is to run.
type ending struct {
	halt            plan.Halt
	by              time.Time // when it has to be over because the machine stops; zero: the machine does not
	held            bool      // the pod serves until its successor does: see [Agent.Hold]
	torn            teardown
	over            bool             // it has ended, and what the next daemon needs is on disk
	reason, message string           // why the pod as a whole failed; empty: it did not
	disruption      *v1.PodCondition // nil: the pod was not disrupted
}

// teardown is how much of a pod was torn down.
type teardown uint8

const (
	notTorn     teardown = iota
	tornStopped          // the containers remain for their logs
	tornRemoved
)

// The reasons are kubelet's.
const (
	evicted     = "Evicted"
	preempting  = "Preempting"
	terminated  = "Terminated"
	unexpected  = "UnexpectedAdmissionError"
	outOfPrefix = "OutOf" // and a resource
)

const (
	shutdownMessage = "Pod was terminated in response to imminent node shutdown."
	// leastGrace keeps a pod that ends late from being treated like one that is deleted by force.
	leastGrace = time.Second
)

// begun reports whether the pod has to end.
func (e *ending) begun() bool { return !e.halt.Since.IsZero() }

// complete reports whether as much was torn down as the halt asks for.
func (e *ending) complete() bool {
	return e.torn == tornRemoved || e.torn == tornStopped && !e.halt.Remove && !e.halt.Discard
}

// decideHalt notes that the pod has to end. The decision is final, and only a deletion can make it stricter.
func (s *podState) decideHalt(now time.Time) {
	e, pod, wanted := &s.ending, s.pod, !s.ending.begun()
	switch deadline := s.activity.deadline(pod); {
	case e.held && !s.gone && wanted:
	case s.gone || pod.DeletionTimestamp != nil || removesItself(pod):
		e.remove(deletionGrace(pod, s.gone), now)
	case !wanted:
	case podutil.IsPodTerminal(pod):
		discard := pod.Status.Reason == evicted || pod.Status.Reason == preempting
		e.halt = plan.Halt{Since: now, Grace: plan.PodGrace(pod), Discard: discard}
	case givenUp(pod.Status.Reason): // by a daemon that stopped before the pod had ended
		e.giveUp(pod.Status.Reason, pod.Status.Message, hardGrace, nil)
	case s.view.sandbox == nil && s.a.node.isStopping():
		e.halt = plan.Halt{Since: now, Resumes: true}
	case !deadline.IsZero() && !now.Before(deadline):
		e.reason, e.message = "DeadlineExceeded", "Pod was active on the node longer than the specified deadline"
		e.halt = plan.Halt{Since: now, Grace: plan.PodGrace(pod)}
		s.event(v1.EventTypeNormal, e.reason, "%s", e.message)
	}
	e.followMachine(pod, s.begun(), now)
	if wanted && e.begun() {
		s.setup.resetBackoff() // the end does not wait for the backoff of a failed start
		e.noteDeletion(pod)
	}
}

// remove records that the pod was deleted. Deleting the pod again can only shorten its grace period.
func (e *ending) remove(grace time.Duration, now time.Time) {
	if !e.halt.Remove {
		e.halt.Since, e.halt.Grace = now, grace
	}
	e.halt.Remove, e.halt.Resumes, e.halt.Grace = true, false, min(e.halt.Grace, grace)
}

// giveUp ends the pod as failed, and leaves nothing of it on the machine.
func (e *ending) giveUp(reason, message string, grace time.Duration, disruption *v1.PodCondition) {
	e.reason, e.message, e.disruption = reason, message, disruption
	e.halt.Since, e.halt.Grace, e.halt.Discard = time.Now(), grace, true
}

// givenUp reports whether that is the reason of a pod that was evicted or rejected.
func givenUp(reason string) bool {
	return reason == evicted || reason == preempting || reason == unexpected || strings.HasPrefix(reason, outOfPrefix)
}

// followMachine ends the pod if the machine stops, or shortens an end that has begun. podBegun is [podState.begun].
func (e *ending) followMachine(pod *v1.Pod, podBegun bool, now time.Time) {
	switch {
	case e.by.IsZero():
	case e.begun():
		e.halt.Grace = min(e.halt.Grace, max(e.by.Sub(e.halt.Since), leastGrace))
	case !e.held:
		grace := min(plan.PodGrace(pod), max(e.by.Sub(now), leastGrace))
		e.halt = plan.Halt{Since: now, Grace: grace, Resumes: plan.Resumes(pod) || !podBegun}
		if !e.halt.Resumes {
			e.reason, e.message, e.disruption = terminated, shutdownMessage, disruptedNow(shutdownMessage)
		}
	}
}

// finish ends a pod in which no container will run again. A pod with options counts as disrupted if it has finished
// because its machine lost power: a Job's failure policy depends on that.
func (e *ending) finish(pod *v1.Pod, sandbox *runtime.Sandbox, memory memories, now time.Time) {
	const killed = 137
	e.halt = plan.Halt{Since: now, Grace: plan.PodGrace(pod)}
	if pod.Annotations[podoptions.Annotation] == "" || sandbox != nil && sandbox.Running {
		return
	}
	for _, c := range pod.Spec.Containers {
		if end := plan.Ended(sandbox, c.Name, memory[c.Name]); end != nil && end.ExitCode == killed {
			e.disruption = disrupted("The pod terminated when its machine or sandbox stopped.")
		}
	}
}

// noteDeletion marks the unfinished pod of a Job with options as disrupted if it is deleted, as an eviction does. That
// run then does not count as an attempt.
func (e *ending) noteDeletion(pod *v1.Pod) {
	_, noted := podutil.GetPodCondition(&pod.Status, v1.DisruptionTarget)
	if noted == nil && e.halt.Remove && rerun.Applies(pod) && !podutil.IsPodTerminal(pod) {
		e.disruption = disrupted("The pod was deleted before it had finished.")
	}
}

// disrupted returns the condition of a pod that the agent has ended.
func disrupted(message string) *v1.PodCondition {
	return &v1.PodCondition{
		Type: v1.DisruptionTarget, Status: v1.ConditionTrue, Reason: v1.PodReasonTerminationByKubelet, Message: message,
	}
}

// disruptedNow is [disrupted] with the present time.
func disruptedNow(message string) *v1.PodCondition {
	condition := disrupted(message)
	condition.LastTransitionTime = metav1.Now()
	return condition
}

// deletionGrace is the time that the containers of a deleted pod have to end.
func deletionGrace(pod *v1.Pod, gone bool) time.Duration {
	grace := plan.PodGrace(pod)
	switch given := pod.DeletionGracePeriodSeconds; {
	case given == nil && gone:
		return 0 // removed from the API without a word: by force
	case given != nil && time.Duration(*given)*time.Second != grace:
		return time.Duration(*given) * time.Second
	}
	if seconds, err := strconv.ParseUint(pod.Annotations[podoptions.StopTimeoutAnnotation], 10, 31); err == nil {
		grace = time.Duration(seconds) * time.Second
	}
	for _, c := range pod.Spec.Containers { // a drain takes no time from a stop that is under way
		if order := podoptions.OrderOf(pod, c.Name); order.Timeout != nil && podoptions.StateOf(pod, c.Name).Pending != "" {
			grace = max(grace, time.Duration(*order.Timeout)*time.Second)
		}
	}
	return grace
}

// removesItself reports whether a pod has finished, and is to be deleted then.
func removesItself(pod *v1.Pod) bool {
	return pod.Annotations[podoptions.AutoRemoveAnnotation] == "true" && podutil.IsPodTerminal(pod)
}
