package node

import (
	"context"
	"encoding/json"
	"net/netip"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/node/spec"
)

// LANs is a [Network] that can give pods interfaces on the machine's LANs. Package network has the contracts.
type LANs interface {
	AttachLANs(ctx context.Context, uid string, pid int, ports []v1.ContainerPort, private bool,
		lans []podoptions.LAN) ([]netip.Addr, error)
	LANDevices() (podoptions.LANDevices, error)
	Unplug(uid string) error
}

// attach wires a pod with an address of its own. The scheduler sends none with LANs to a peer that cannot have them.
func (c Config) attach(ctx context.Context, pod *v1.Pod, pid int) ([]netip.Addr, error) {
	if network, can := c.Network.(LANs); can {
		private := !published.IsPublicOn(pod, c.Name)
		return network.AttachLANs(ctx, string(pod.UID), pid, spec.Ports(pod), private, podoptions.LANs(pod.Annotations))
	}
	return c.Network.Attach(ctx, string(pod.UID), pid, spec.Ports(pod))
}

// leaveLANs ends the addresses that a pod's sandbox has on LANs, if it has any.
func (c Config) leaveLANs(pod *v1.Pod) error {
	if network, can := c.Network.(LANs); can && onLAN(pod) {
		return network.Unplug(string(pod.UID))
	}
	return nil
}

func onLAN(pod *v1.Pod) bool { return len(podoptions.LANs(pod.Annotations)) > 0 }

// LANDown has a pod attached again, whose interface on a LAN is down. That waits for its lease. It does not block.
func (a *Agent) LANDown(uid string) {
	if w := a.worker(types.UID(uid)); w != nil {
		w.mu.Lock()
		w.setup.lanDown = true
		w.mu.Unlock()
		w.kick()
	}
}

// markLANs notes the machine's devices for the scheduler. What it had stays while they cannot be read.
func (r *registrar) markLANs(node *v1.Node) {
	network, can := r.cfg.Network.(LANs)
	if !can {
		return
	}
	devices, err := network.LANDevices()
	if err != nil {
		r.log.Warn("list the machine's LANs", "err", err)
		return
	}
	text, _ := json.Marshal(devices) // it has no values that cannot be encoded
	metav1.SetMetaDataAnnotation(&node.ObjectMeta, podoptions.LANDevicesAnnotation, string(text))
}
