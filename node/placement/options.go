package placement

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// OptionsFeature is among the declared features of a Node whose peer acts on [podoptions.Annotation].
const OptionsFeature = "RookeryPodOptions"

// IgnoresOptions tells whether the pod has options, and the node is a peer of a version that would run it without them.
func IgnoresOptions(pod *corev1.Pod, node *corev1.Node) bool {
	return pod.Annotations[podoptions.Annotation] != "" &&
		strings.HasSuffix(node.Status.NodeInfo.KubeletVersion, "+rookery") &&
		!slices.Contains(node.Status.DeclaredFeatures, OptionsFeature)
}
