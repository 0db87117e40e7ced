package placement

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// OffLANError says that a node is not on a pod's LAN.
type OffLANError struct{ error }

// OnLANs says why a node cannot give a pod its [podoptions.LAN] interfaces; nil if it can, and then whether one of them
// would be on Wi-Fi. The error reads as that of [Suits].
func OnLANs(pod *corev1.Pod, node *corev1.Node) (wireless bool, err error) {
	lans := podoptions.LANs(pod.Annotations)
	if len(lans) == 0 {
		return false, nil
	}
	devices, known := podoptions.LANDevicesOf(node)
	if !known {
		return false, errors.New("has not reported its network devices")
	}
	for _, lan := range lans {
		parent, _, err := devices.Parent(lan)
		if err != nil && !devices.Withheld {
			return false, OffLANError{err}
		}
		wireless = wireless || parent.Wireless
	}
	return wireless, nil
}

// HoldsAny returns the one of the addresses that a pod has on a LAN; zero: it has none of them.
func HoldsAny(pod *corev1.Pod, addrs []netip.Addr) netip.Addr {
	for _, held := range podoptions.LANAddresses(pod.Annotations) {
		if slices.Contains(addrs, held) {
			return held
		}
	}
	return netip.Addr{}
}

// lanAddresses is the rule that an address on a LAN belongs to one pod of the site. Those of its own namespace do not
// count: two services that swap their addresses would each wait for the other to stop.
func (s *Site) lanAddresses(pod *corev1.Pod, _ *corev1.Node) error {
	wanted := podoptions.LANAddresses(pod.Annotations)
	if len(wanted) == 0 {
		return nil
	}
	for _, node := range s.Nodes() {
		for _, other := range s.others(pod, node) {
			if held := HoldsAny(other, wanted); held.IsValid() && other.Namespace != pod.Namespace {
				return fmt.Errorf("cannot have the address %s, which a pod on %s has", held, node)
			}
		}
	}
	return nil
}
