package replica

import (
	"strconv"
	"strings"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// HaltedDomain ends the domain of each [HaltedLabel].
const HaltedDomain = ".halted.rookery.io/"

// HaltedLabel is the label of a workload that stores the wanted state of one container of a replica. Its value is the
// verb with which a user has stopped or paused the container. Without the label the container should run. The orders of
// pods follow from it: see [Become] and [Due]. It is a label because `rollout undo` restores old annotations.
func HaltedLabel(container string, number int) string {
	return container + HaltedDomain + strconv.Itoa(number)
}

// Wanted returns the value of a [HaltedLabel], or "" if the workload does not have that label.
func Wanted(workload metav1.Object, container string, number int) podoptions.Verb {
	return podoptions.Verb(workload.GetLabels()[HaltedLabel(container, number)])
}

// Due returns the verb of the order that a container of a numbered pod lacks to agree with its [HaltedLabel], or "".
func Due(pod *v1.Pod, workload metav1.Object, container string) podoptions.Verb {
	wanted := Wanted(workload, container, Number(pod))
	switch last := podoptions.OrderOf(pod, container).Verb; {
	case wanted.LeavesAs(last):
		return ""
	case wanted.Halts():
		return wanted
	case last == podoptions.VerbPause:
		return podoptions.VerbUnpause
	case pod.Spec.RestartPolicy != v1.RestartPolicyAlways: // it starts again only in a new pod
		return ""
	}
	return podoptions.VerbStart
}

// Halted returns the number of the replica for each [HaltedLabel] of a workload.
func Halted(workload metav1.Object) map[string]int {
	all := map[string]int{}
	for label := range workload.GetLabels() {
		if _, number, found := strings.Cut(label, HaltedDomain); found {
			all[label], _ = strconv.Atoi(number) // 0 is no replica's
		}
	}
	return all
}

// StoppedSelector is a label that no node has. A DaemonSet, which cannot be scaled to 0, is stopped by selecting it.
const StoppedSelector = "compose.rookery.io/stopped"
