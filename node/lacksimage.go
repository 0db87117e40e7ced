package node

import (
	v1 "k8s.io/api/core/v1"
)

// LacksImage is empty if this peer could start the pod, which runs elsewhere, without any registry. Else it is an image
// of the pod and why it is not here: "nginx:1: there is no room on the disk". It answers from memory.
func (a *Agent) LacksImage(pod *v1.Pod) string {
	for _, ref := range imageRefs(pod) {
		if !a.images.Has(ref) {
			return ref + ": it has not been copied yet"
		}
	}
	return ""
}
