package checkpoint

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// skewAllowed is how far a peer's clock may be ahead before the times of its pods say nothing.
const skewAllowed = 3 * time.Second

// Sighting is a pod's condition Ready, and how many runs of its containers had ended.
type Sighting struct {
	Ready bool        `json:"ready,omitempty"`
	Since metav1.Time `json:"since,omitzero"`
	Ended int32       `json:"ended,omitempty"`
}

// sight reports false for a pod that no peer has begun with.
func sight(pod *corev1.Pod) (s Sighting, begun bool) {
	for _, c := range pod.Status.ContainerStatuses {
		s.Ended += c.RestartCount
		if c.State.Terminated != nil || c.State.Waiting != nil && c.LastTerminationState.Terminated != nil {
			s.Ended++
		}
	}
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodReady {
			s.Ready, s.Since, begun = c.Status == corev1.ConditionTrue, c.LastTransitionTime, true
		}
	}
	return s, begun
}

func serves(pod *corev1.Pod) bool {
	s, _ := sight(pod)
	return s.Ready && pod.DeletionTimestamp == nil
}

func hasRun(pod *corev1.Pod) bool {
	all := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	return slices.ContainsFunc(all, func(c corev1.ContainerStatus) bool {
		return c.State.Running != nil || c.State.Terminated != nil || c.LastTerminationState.Terminated != nil
	})
}

// probed tells whether a pod is ready only when its application says so.
func probed(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Spec.Containers, func(c corev1.Container) bool {
		return c.ReadinessProbe != nil || c.StartupProbe != nil || podoptions.StateOf(pod, c.Name).Health != ""
	})
}

// runsAs tells whether a container with Docker's health check is in a state of health, and has run since a time.
func runsAs(pod *corev1.Pod, health string, since time.Time) bool {
	return slices.ContainsFunc(pod.Spec.Containers, func(c corev1.Container) bool {
		state := podoptions.StateOf(pod, c.Name)
		return state.Health == health && !state.Since.After(since)
	})
}

// servedSince tells whether a pod that is not new serves, or may have after a time. One that is being stopped may still
// finish requests.
func servedSince(pod *corev1.Pod, since time.Time) bool {
	if pod.DeletionTimestamp != nil {
		return pod.Status.Phase == corev1.PodRunning && !podoptions.Lost(pod)
	}
	s, _ := sight(pod)
	return s.Ready || s.Since.After(since) && hasRun(pod)
}

// mayHaveServed tells whether a new pod has passed its probe or is ready for servedAfter on end, or can have been between
// two sightings. was is the zero value the first time. A doubt counts as yes, because no lets data be replaced unattended.
func mayHaveServed(pod *corev1.Pod, was, is Sighting, now time.Time) bool {
	from, to := was.Since.Time, is.Since.Time
	if from.IsZero() {
		from = pod.CreationTimestamp.Time
		if pod.Status.StartTime != nil {
			from = pod.Status.StartTime.Time
		}
	}
	switch {
	case probed(pod) && (is.Ready || hasRun(pod) && to.Sub(from) > time.Second): // or it has become unready again
		return true
	case is.Ready && (now.Sub(to) >= servedAfter || to.Sub(now) > skewAllowed):
		return true
	case to.Sub(from) < servedAfter:
		return false
	case is.Ready && !was.Ready && is.Ended == was.Ended: // it has only just become ready
		return false
	case was.Ready && is.Ended == was.Ended, is.Ended-was.Ended > 1: // its probe has failed; a run is not on record
		return true
	}
	short := func(c corev1.ContainerStatus) bool { return longestRun(c, from, to) < servedAfter }
	return len(pod.Status.ContainerStatuses) > 0 && !slices.ContainsFunc(pod.Status.ContainerStatuses, short)
}

// longestRun is the longest time between from and to that a container has run on end, as far as its status tells. One
// that has done its work does not keep a pod from being ready.
func longestRun(c corev1.ContainerStatus, from, to time.Time) (longest time.Duration) {
	for _, state := range []corev1.ContainerState{c.State, c.LastTerminationState} {
		began, ended := to, to
		switch {
		case c.State.Terminated != nil && c.State.Terminated.ExitCode == 0 && c.Ready:
			began = from
		case state.Running != nil:
			began = state.Running.StartedAt.Time
		case state.Terminated != nil && !state.Terminated.StartedAt.IsZero():
			began, ended = state.Terminated.StartedAt.Time, state.Terminated.FinishedAt.Time
		}
		longest = max(longest, min(ended.Sub(from), to.Sub(from))-max(began.Sub(from), 0))
	}
	return longest
}
