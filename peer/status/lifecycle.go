package status

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/podoptions"
)

const notRestarted = ", and is not restarted"

// lifecycleReason names a container that has failed and stays so by its restart policy, or is unhealthy; empty: there
// is none.
func lifecycleReason(pod *corev1.Pod) string {
	for _, s := range pod.Status.ContainerStatuses {
		switch state := podoptions.StateOf(pod, s.Name); {
		case state.Stays && state.ExitCode != 0:
			return fmt.Sprintf("%s has ended with %s%s", s.Name, ending(s.State.Terminated), notRestarted)
		case state.Health == "unhealthy":
			return fmt.Sprintf("%s is unhealthy: %.200s", s.Name, strings.Join(strings.Fields(state.Output), " "))
		}
	}
	return ""
}

// awaiting names a pod that waits for a dependency, or for its health check to pass for the first time; empty: there is
// none. Neither has a bound that the pod's spec tells.
func awaiting(pods ...*corev1.Pod) string {
	for _, pod := range pods {
		if waits := podoptions.Waits(pod); waits != "" {
			return "pod " + pod.Name + " " + waits
		}
		for _, s := range pod.Status.ContainerStatuses {
			if podoptions.StateOf(pod, s.Name).Health == "starting" {
				return fmt.Sprintf("pod %s waits for the health check of %s to pass", pod.Name, s.Name)
			}
		}
	}
	return ""
}

// gatedByUs tells whether the condition says no more than that the pod waits for a dependency, or just did.
func gatedByUs(pod *corev1.Pod, scheduled corev1.PodCondition) bool {
	others := slices.ContainsFunc(pod.Spec.SchedulingGates, func(g corev1.PodSchedulingGate) bool {
		return g.Name != podoptions.Gate
	})
	return scheduled.Reason == corev1.PodReasonSchedulingGated && !others && pod.Annotations[podoptions.Annotation] != ""
}
