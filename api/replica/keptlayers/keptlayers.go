// Package keptlayers is the annotation by which the writable layers of a workload's pods pass to its next pods.
// Orders and the leader write it, the scheduler prefers its peers, and the node agent keeps the layers.
package keptlayers

import (
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// Annotation of a Deployment, DaemonSet or Job lists pods as UID=PEER, separated by spaces. That of a pod has those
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

// Pod is one whose layers its peer keeps.
type Pod struct {
	UID  types.UID
	Peer string
}

// Pods returns those that an object's annotations list, in their order.
func Pods(annotations map[string]string) (pods []Pod) {
	for word := range strings.FieldsSeq(annotations[Annotation]) {
		if uid, peer, found := strings.Cut(word, "="); found {
			pods = append(pods, Pod{types.UID(uid), peer})
		}
	}
	return pods
}

// On returns the pods that an object's annotations list for a peer.
func On(peer string, annotations map[string]string) (pods []types.UID) {
	for _, pod := range Pods(annotations) {
		if pod.Peer == peer {
			pods = append(pods, pod.UID)
		}
	}
	return pods
}

// End is how the last run of a kept layer has ended. The zero value: that is not known.
type End struct {
	// ID is that of the run's container.
	ID       string    `json:"id,omitempty"`
	ExitCode int       `json:"exitCode"`
	Finished time.Time `json:"finished,omitzero"`
}

// HasRun tells whether a container was ever started in its pod. An end without an ID was in the pod before it.
func HasRun(s v1.ContainerStatus) bool {
	ran := func(end *v1.ContainerStateTerminated) bool {
		return end != nil && (end.ContainerID != "" || s.RestartCount > 0 || s.ContainerID != "")
	}
	return s.State.Running != nil || ran(s.State.Terminated) || ran(s.LastTerminationState.Terminated)
}

// Inherits tells whether a pod may get the layers that its workload lists. After a failover they are outdated.
func Inherits(pod *v1.Pod) bool {
	return pod.Annotations[podoptions.Annotation] != "" && pod.Annotations[podoptions.ResumesAnnotation] == ""
}
