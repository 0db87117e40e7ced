package node

import (
	v1 "k8s.io/api/core/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// predecessor names a pod here that was evicted while this peer did not answer, has not ended yet, and has one of a new
// pod's claims; "": there is none. Controllers do not wait for such a pod, even with the strategy Recreate.
func (a *Agent) predecessor(pod *v1.Pod) string {
	claims := claimref.All(pod, pod.Namespace)
	if len(claims) == 0 {
		return ""
	}
	others, _ := a.api.pods.Pods(pod.Namespace).List(everything()) // a cache cannot fail
	for _, other := range others {
		if other.Spec.NodeName == pod.Spec.NodeName && podoptions.Lost(other) && !podutil.IsPodTerminal(other) &&
			claimref.Uses(other, pod.Namespace, claims...) {
			return other.Name
		}
	}
	return ""
}
