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

// attachNetwork wires a pod with an address of its own. The scheduler sends no pod with LANs to a peer that cannot have them.
func (p podContext) attachNetwork(ctx context.Context, pid int) ([]netip.Addr, error) {
	uid, ports := string(p.pod.UID), spec.Ports(p.pod)
	if network, can := p.a.cfg.Network.(LANs); can {
		return network.AttachLANs(ctx, uid, pid, ports, !published.IsPublicOn(p.pod, p.a.cfg.Name), p.options.LANs)
	}
	return p.a.cfg.Network.Attach(ctx, uid, pid, ports)
}

// leaveLANs gives up the addresses that the pod's sandbox has on LANs, if it has any.
func (p podContext) leaveLANs() error {
	if network, can := p.a.cfg.Network.(LANs); can && p.onLAN() {
		return network.Unplug(string(p.pod.UID))
	}
	return nil
}

func (p podContext) onLAN() bool { return len(p.options.LANs) > 0 }

// LANDown has a pod attached again, whose interface on a LAN is down. That waits for its lease. It does not block.
func (a *Agent) LANDown(uid string) {
	if w := a.worker(types.UID(uid)); w != nil {
		w.send(func(s *podState) {
			s.setup.lanDown = true
			s.requestStep()
		})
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
