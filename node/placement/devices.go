package placement

import (
	"errors"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/deviceclaims"
)

// Devices are those of dynamic resource allocation, with their claims.
type Devices interface {
	// Allocate returns them as they are once the pod has moved to the node, or says why it would not have its devices
	// there. The error reads as that of [Suits]. stays tells whether another pod goes on using its claims.
	Allocate(pod *corev1.Pod, node *corev1.Node, stays func(types.UID) bool) (Devices, error)
}

// WithDevices gives the site its devices, and returns it. Without them, as with nil, a pod with claims fits nowhere.
func (s *Site) WithDevices(d Devices) *Site {
	s.devices = d
	return s
}

// allocate returns the site's devices as they are once the pod is on the node.
func (s *Site) allocate(pod *corev1.Pod, node *corev1.Node) (Devices, error) {
	switch {
	case !deviceclaims.Any(pod):
		return s.devices, nil
	case s.devices == nil || node == nil:
		return nil, errors.New("is not known to have devices for its ResourceClaims")
	}
	return s.devices.Allocate(pod, node, func(uid types.UID) bool {
		for _, pods := range s.pods {
			if slices.ContainsFunc(pods, func(other *corev1.Pod) bool { return other.UID == uid }) {
				return true
			}
		}
		return false
	})
}
