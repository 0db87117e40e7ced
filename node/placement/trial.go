package placement

import corev1 "k8s.io/api/core/v1"

const (
	// TrialFailed is the condition of a Node whose machine could not run the trial pod. Others do not have it.
	TrialFailed corev1.NodeConditionType = "TrialPodFailed"
	// TaintTrialFailed keeps new pods from such a Node.
	TaintTrialFailed = "rookery.io/trial-pod-failed"
)
