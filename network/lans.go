package network

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/network/announce"
	"github.com/rundigitalplatform/rookery/network/hostports"
	"github.com/rundigitalplatform/rookery/network/lanlink"
	"github.com/rundigitalplatform/rookery/network/overlay"
)

// LANConfig is for the pods that have interfaces on LANs. Its functions must not block.
type LANConfig struct {
	// Withheld: they run without those interfaces.
	Withheld bool
	// Held are the addresses that this peer answers for, and that no device has; nil: none.
	Held func() []netip.Addr
	// Down is told, again and again, of a pod whose interface is down or gone. [Network.AttachLANs] repairs it; whether
	// the pod may still have its address is the caller's to know. nil: nobody is.
	Down func(uid string)
}

func (c LANConfig) held() []netip.Addr {
	if c.Held == nil {
		return nil
	}
	return c.Held()
}

// lanPods are this peer's pods with interfaces on LANs. An entry changes only under the lock of its UID.
type lanPods struct {
	byUID sync.Map // *lanPod
}

func (all *lanPods) get(uid string) *lanPod {
	p, _ := all.byUID.Load(uid)
	pod, _ := p.(*lanPod)
	return pod
}

// deviceOf is the name that an attached pod's veth has in the pod.
func (all *lanPods) deviceOf(uid string) string {
	if p := all.get(uid); p != nil {
		return p.veth.inPod()
	}
	return podDevice
}

// LANDevices lists the machine's devices that can carry a pod's interface.
func (n *Network) LANDevices() (podoptions.LANDevices, error) {
	if n.cfg.LANs.Withheld {
		return podoptions.LANDevices{Withheld: true}, nil
	}
	n.overlayMu.Lock()
	address := n.address
	n.overlayMu.Unlock()
	devices, err := announce.Parents(address)
	return podoptions.LANDevices{Devices: devices}, err
}

// AttachLANs is [Network.Attach] for a pod that also has interfaces on LANs. They go with [Network.Unplug] and
// [Network.Detach], or with the sandbox. An address that is in use is a [*podoptions.LANFault]. With private, host
// ports that name no address do not answer at the machine's public addresses.
func (n *Network) AttachLANs(
	ctx context.Context, uid string, pid int, declared []corev1.ContainerPort, private bool, lans []podoptions.LAN,
) ([]netip.Addr, error) {
	ports := hostports.Of(declared)
	for i := range ports {
		ports[i].Private = private
	}
	if err := n.wait(ctx); err != nil {
		return nil, err
	}
	n.attaching.Lock(uid)
	defer n.attaching.Unlock(uid)
	c := veth{device: deviceName(uid)}
	if len(lans) == 0 || n.cfg.LANs.Withheld {
		err := n.attach(ctx, uid, pid, ports, &c)
		return c.addrs, err
	}
	c.podDevice = freeDevice(lans)
	for _, lan := range lans {
		c.lanGateways = append(c.lanGateways, lan.DefaultGateways()...)
	}
	p, err := n.openLANPod(ctx, uid, pid, c)
	if err != nil {
		return nil, err
	}
	steps := []func() error{
		func() error { return n.attach(ctx, uid, pid, ports, &p.veth) },
		func() error { return p.plug(ctx, lans) },
	}
	if c.inPod() != podDevice { // eth0 comes first: some programs take the first interface that they find
		slices.Reverse(steps)
	}
	if err := inOrder(append(steps, p.routeCluster, p.routeAnswers, func() error { return p.route(ctx) }, p.announce)...); err != nil {
		fault, _ := errors.AsType[*podoptions.LANFault](err)
		p.fault.Store(fault)
		return nil, errors.Join(err, n.setShortcuts(ctx, c, nil)) // another pod may have the address by now
	}
	p.fault.Store(nil)
	p.start()
	return p.veth.addrs, nil
}

// freeDevice is the first of eth0, eth1 and so on that none of the interfaces has.
func freeDevice(lans []podoptions.LAN) string {
	for i := 0; ; i++ {
		name := fmt.Sprint("eth", i)
		if !slices.ContainsFunc(lans, func(lan podoptions.LAN) bool { return lan.Interface == name }) {
			return name
		}
	}
}

// openLANPod replaces what is known of a pod. The interfaces of an earlier sandbox go.
func (n *Network) openLANPod(ctx context.Context, uid string, pid int, c veth) (*lanPod, error) {
	ns, err := lanlink.Open(pid)
	if err != nil {
		return nil, err
	}
	p := &lanPod{net: n, uid: uid, ns: ns, veth: c, sandbox: sandboxOf(pid)}
	if old := n.lans.get(uid); old != nil {
		if err := old.release(ctx, !old.ns.Same(ns)); err != nil {
			return nil, errors.Join(err, ns.Close())
		}
		p.fault.Store(old.fault.Load()) // until this try is over
	}
	n.lans.byUID.Store(uid, p)
	return p, nil
}

// forgetLANs lets go of a pod, if it has interfaces on LANs. With remove they go too. Called with the lock of its UID.
func (n *Network) forgetLANs(ctx context.Context, uid string, remove bool) error {
	p := n.lans.get(uid)
	if p == nil {
		return nil
	}
	if err := p.release(ctx, remove); err != nil {
		return err
	}
	n.lans.byUID.Delete(uid)
	return nil
}

// releaseLANs leaves all interfaces to the next daemon.
func (n *Network) releaseLANs(ctx context.Context) (err error) {
	n.lans.byUID.Range(func(uid, _ any) bool {
		n.attaching.Lock(uid.(string))
		defer n.attaching.Unlock(uid.(string))
		err = errors.Join(err, n.forgetLANs(ctx, uid.(string), false))
		return true
	})
	return err
}

// LANFaults say, by the UID of a pod, why one of its addresses on a LAN does not work. It does not block.
func (n *Network) LANFaults() map[string]*podoptions.LANFault {
	all := map[string]*podoptions.LANFault{}
	n.lans.byUID.Range(func(uid, p any) bool {
		if fault := p.(*lanPod).fault.Load(); fault != nil {
			all[uid.(string)] = fault
		}
		return true
	})
	return all
}

// ProbeLANs returns the MAC addresses of those who answer for some addresses in the subnets of the machine's devices.
// It is empty for those that this peer holds. It takes under half a second.
func (n *Network) ProbeLANs(ctx context.Context, addrs []netip.Addr) (map[netip.Addr]string, error) {
	devices, err := n.LANDevices()
	if err != nil {
		return nil, err
	}
	found, err := lanlink.Probe(ctx, devices, addrs)
	if err != nil {
		return nil, err
	}
	for _, addr := range n.cfg.LANs.held() { // no probe from here finds these
		if slices.Contains(addrs, addr) {
			found[addr] = ""
		}
	}
	return found, nil
}

// checkNotOwn refuses the addresses of this machine, which no probe would find.
func (n *Network) checkNotOwn(lan podoptions.LAN) error {
	local, err := overlay.LocalAddrs()
	if err != nil {
		return err
	}
	for _, addr := range lan.Addrs() {
		if local[addr] || slices.Contains(n.cfg.LANs.held(), addr) {
			return &podoptions.LANFault{
				Address: addr, What: fmt.Sprintf("this machine itself answers for %s", addr),
				Do: "choose a free address, which is not the site's or among the load-balancer-addresses",
			}
		}
	}
	return nil
}
