package rebalance

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/localfiles"
)

// losesFiles says which files a move of the pod would delete, or returns nil. It asks the pod's peer at most once. If
// the peer does not answer, the error is [passing].
func (c *cluster) losesFiles(pod *corev1.Pod) error {
	if name := localfiles.Volume(pod); name != "" {
		return fmt.Errorf("a move would delete the files of its volume %s", name)
	}
	loss, asked := c.losses[pod.UID]
	if asked || c.Written == nil || !localfiles.InLayers(pod) {
		return loss
	}
	if path, err := c.Written(pod); err != nil {
		loss = passing(err.Error())
	} else if path != "" {
		loss = fmt.Errorf("a move would delete its files outside volumes, such as %.100q", path)
	}
	c.losses[pod.UID] = loss
	return loss
}
