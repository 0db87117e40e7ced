package orders

import (
	"net/http"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// errRunsOnce refuses to start a container in a pod that does not go on after its end.
var errRunsOnce = conflict("runs once: create its pod again, as `rookery compose run` does")

// decide tells whether a verb changes anything for a container. As in Docker, some states forbid it.
func decide(pod *v1.Pod, container string, verb podoptions.Verb) (changes bool, _ error) {
	state, last := podoptions.StateOf(pod, container), podoptions.OrderOf(pod, container).Verb
	paused := last == podoptions.VerbPause
	runs := state.Status == "running" || state.Status == "restarting" || paused || state.Pending.Starts()
	switch {
	case verb.Stops() && podutil.IsPodTerminal(pod), verb == podoptions.VerbStop && state.Stopped && !paused:
		if verb == podoptions.VerbKill {
			return false, conflict("is not running")
		}
		return false, nil
	case verb.Halts() && pod.Annotations[podoptions.Annotation] == "":
		return false, conflict("is of no Compose service, and its next pod would run all the same: scale its workload to 0")
	case verb.Stops() && (verb == podoptions.VerbStop || runs):
		return true, nil
	case pod.DeletionTimestamp != nil:
		return false, conflict("is being removed")
	case verb == podoptions.VerbPause && paused:
		return false, conflict("is already paused")
	case verb == podoptions.VerbUnpause && !paused:
		return false, conflict("is not paused")
	case verb == podoptions.VerbStart && paused:
		return false, conflict("is paused: unpause it")
	case verb == podoptions.VerbKill, verb == podoptions.VerbPause && (state.Status != "running" || last.Stops()):
		return false, conflict("is not running")
	case verb == podoptions.VerbPause, verb == podoptions.VerbUnpause:
		return true, nil
	case verb == podoptions.VerbStart && runs && !last.Stops() && state.Pending != podoptions.VerbStart:
		return false, nil
	case pod.Spec.RestartPolicy != v1.RestartPolicyAlways || podutil.IsPodTerminal(pod):
		return false, errRunsOnce
	}
	return true, nil
}

func conflict(what string) error {
	return refusal(http.StatusConflict, metav1.StatusReasonConflict, "the container "+what)
}
