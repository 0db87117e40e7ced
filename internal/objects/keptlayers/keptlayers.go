// Package keptlayers is the annotation by which the writable layers of a workload's pods pass to its next pods.
// compose/deploy and controller write it, the scheduler prefers its peers, and the node agent keeps the layers.
package keptlayers

import (
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/podoptions"
)

// Annotation of a Deployment or DaemonSet lists pods as UID=PEER, separated by spaces. That of a pod has the one
// that it takes over from: a service that can run nowhere else waits for its machine in a new pod.
const Annotation = "rookery.io/keep-layers"

// List is the value of [Annotation] for those of the pods that have run, and so have layers.
func List(pods []*v1.Pod) string {
	var words []string
	for _, pod := range pods {
		if slices.ContainsFunc(pod.Status.ContainerStatuses, HasRun) {
			words = append(words, string(pod.UID)+"="+pod.Spec.NodeName)
		}
	}
	return strings.Join(words, " ")
}

// On returns the pods that an object's annotations list for a peer.
func On(peer string, annotations map[string]string) (pods []types.UID) {
	for word := range strings.FieldsSeq(annotations[Annotation]) {
		if uid, found := strings.CutSuffix(word, "="+peer); found {
			pods = append(pods, types.UID(uid))
		}
	}
	return pods
}

// HasRun tells whether a container was ever started in its pod.
func HasRun(s v1.ContainerStatus) bool {
	return s.State.Running != nil || s.State.Terminated != nil || s.LastTerminationState.Terminated != nil
}

// Inherits tells whether a pod may get the layers that its workload lists. After a failover they are outdated.
func Inherits(pod *v1.Pod) bool {
	return pod.Annotations[podoptions.Annotation] != "" && pod.Annotations[podoptions.ResumesAnnotation] == ""
}
