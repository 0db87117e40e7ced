package placement

import corev1 "k8s.io/api/core/v1"

// UnderPressure reports whether a node is short of memory, disk or process ids.
func UnderPressure(node *corev1.Node) bool { return Pressure(node) != "" }

// Pressure returns the first condition that says what a node is short of, or "" if it has none.
func Pressure(node *corev1.Node) corev1.NodeConditionType {
	for _, c := range node.Status.Conditions {
		switch c.Type {
		case corev1.NodeMemoryPressure, corev1.NodeDiskPressure, corev1.NodePIDPressure:
			if c.Status == corev1.ConditionTrue {
				return c.Type
			}
		}
	}
	return ""
}
