package replica

import (
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// HaltedDomain ends the domain of each [HaltedLabel].
const HaltedDomain = ".halted.rookery.io/"

// HaltedLabel of a workload says that a user has stopped or paused a container of a replica. Its value is
// that verb. It is no annotation, because `rollout undo` would bring an old one back.
func HaltedLabel(container string, number int) string {
	return container + HaltedDomain + strconv.Itoa(number)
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
