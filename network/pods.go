package network

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/vishvananda/netlink"
	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/network/hostports"
	"github.com/rundigitalplatform/rookery/network/overlay"
)

// Attach gives the pod whose sandbox process is pid its interface, and returns the
// pod's addresses, one of each family, the cluster's first family first. Those of ports that have a HostPort are published on this machine;
// one that is taken is an error. It is idempotent: a pod that is attached keeps what it
// has, and one whose sandbox is new gets the same address again. Calls for different
// pods run in parallel. It waits for Ready.
func (n *Network) Attach(ctx context.Context, uid string, pid int, ports []corev1.ContainerPort) ([]netip.Addr, error) {
	return n.AttachLANs(ctx, uid, pid, ports, false, nil)
}

// attach completes the description of a pod's veth, and connects it. Called with the lock of its UID.
func (n *Network) attach(ctx context.Context, uid string, pid int, published []hostports.Port, c *veth) error {
	addrs, err := n.pool.Allocate(uid)
	if err != nil {
		return fmt.Errorf("attach pod %s: %w", uid, err)
	}
	if _, err := n.ports.Publish(uid, published); err != nil {
		return fmt.Errorf("attach pod %s: %w", uid, err)
	}
	// The rules first: a pod never runs with an address that is not checked.
	if err := n.syncPods(ctx); err != nil {
		return fmt.Errorf("attach pod %s: %w", uid, err)
	}
	if n.cfg.Admission != nil {
		if err := n.cfg.Admission.Admit(ctx); err != nil {
			return fmt.Errorf("attach pod %s: %w", uid, err)
		}
	}
	c.addrs, c.own, c.mtu, c.loopback = addrs, n.Own(), int(n.mtu.Load()), len(published) > 0
	if err := c.connect(fmt.Sprintf("/proc/%d/ns/net", pid)); err != nil {
		return fmt.Errorf("attach pod %s: %w", uid, err)
	}
	return nil
}

// Detach takes the pod's interface away and frees its address. Idempotent; the
// sandbox may be gone already. It waits for Ready.
func (n *Network) Detach(ctx context.Context, uid string) error {
	if err := n.wait(ctx); err != nil {
		return err
	}
	n.attaching.Lock(uid)
	defer n.attaching.Unlock(uid)
	return n.detach(ctx, uid)
}

// Unplug takes the pod's interfaces away until the next Attach, and leaves it its addresses and ports. Idempotent.
func (n *Network) Unplug(uid string) error {
	n.attaching.Lock(uid)
	defer n.attaching.Unlock(uid)
	if err := errors.Join(n.forgetLANs(context.Background(), uid, true), overlay.DeleteLink(deviceName(uid))); err != nil {
		return fmt.Errorf("unplug pod %s: %w", uid, err)
	}
	return nil
}

func (n *Network) detach(ctx context.Context, uids ...string) error {
	for _, uid := range uids {
		closeNamespace(n.sandboxes.LoadAndDelete(uid))
		if err := errors.Join(n.forgetLANs(ctx, uid, true), overlay.DeleteLink(deviceName(uid))); err != nil {
			return fmt.Errorf("detach pod %s: %w", uid, err)
		}
	}
	if _, err := n.ports.Release(uids...); err != nil {
		return fmt.Errorf("detach %d pods: %w", len(uids), err)
	}
	if err := n.pool.Release(uids...); err != nil {
		return fmt.Errorf("detach %d pods: %w", len(uids), err)
	}
	if err := n.syncPods(ctx); err != nil {
		return fmt.Errorf("detach %d pods: %w", len(uids), err)
	}
	return nil
}

// Reconcile detaches every pod that keep does not know, and what [Network.Inside] has left in an earlier process. Pods
// may be attached meanwhile if keep knows them by then. It waits for Ready.
func (n *Network) Reconcile(ctx context.Context, keep func(uid string) bool) error {
	if err := n.wait(ctx); err != nil {
		return err
	}
	links, err := overlay.Dump(netlink.LinkList)
	if err != nil {
		return fmt.Errorf("list devices: %w", err)
	}
	devices := map[string]bool{}
	var gone []string
	for uid := range n.pool.All() {
		devices[deviceName(uid)] = true
		if _, ours := n.inside.Load(uid); !ours && !keep(uid) {
			gone = append(gone, uid)
		}
	}
	var errs []error
	if len(gone) > 0 {
		errs = append(errs, n.detach(ctx, gone...))
	}
	for _, link := range links { // of pods that are not even in ipam.json
		name := link.Attrs().Name
		if link.Type() == "veth" && strings.HasPrefix(name, devicePrefix) && !devices[name] {
			errs = append(errs, overlay.DeleteLink(name))
		}
	}
	return errors.Join(errs...)
}
