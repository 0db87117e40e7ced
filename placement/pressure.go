package placement

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// PressureFeature is among the declared features of a Node whose peer admits pods under resource pressure.
const PressureFeature = "RookeryPodsUnderPressure"

// UnderPressure reports whether a node is short of memory, disk or process ids.
func UnderPressure(node *corev1.Node) bool {
	return slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Status == corev1.ConditionTrue &&
			(c.Type == corev1.NodeMemoryPressure || c.Type == corev1.NodeDiskPressure || c.Type == corev1.NodePIDPressure)
	})
}
