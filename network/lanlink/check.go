package lanlink

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/network/announce"
)

// vacancyTime is how long each of the two probes before a start waits. [Link.Check] finds a device that is slower.
const vacancyTime = 200 * time.Millisecond

// answers are the MAC addresses of those who have answered for addresses.
type answers = map[netip.Addr]net.HardwareAddr

// Check says why the LAN's clients do not reach the interface; nil if nothing shows that. witnesses are addresses
// that other machines are known to have. It takes up to three seconds, and no application sees its frames.
func (l *Link) Check(ctx context.Context, witnesses []netip.Addr) (*podoptions.LANFault, error) {
	if fault, err := l.checkLocal(); fault != nil || err != nil {
		return fault, err
	}
	found, err := l.rivals(ctx)
	if fault := l.conflict(found); fault != nil || err != nil {
		return fault, err
	}
	witnesses = slices.DeleteFunc(slices.Clone(witnesses), func(addr netip.Addr) bool { return !l.IPv4().Contains(addr) })
	if len(witnesses) == 0 {
		return nil, nil
	}
	err = l.inPod(func(link netlink.Link) (err error) {
		found, err = announce.Resolve(ctx, link, l.IPv4().Addr(), witnesses)
		return err
	})
	if err != nil || len(found) > 0 {
		return nil, err
	}
	return l.explainSilence(ctx, witnesses)
}

func (l *Link) checkLocal() (*podoptions.LANFault, error) {
	parent, err := netlink.LinkByIndex(l.Parent.Attrs().Index)
	if err != nil {
		return nil, fmt.Errorf("find the device %s: %w", l.Parent.Attrs().Name, err)
	}
	if parent.Attrs().RawFlags&unix.IFF_LOWER_UP == 0 {
		return l.fault("the device "+parent.Attrs().Name+" is not connected",
			"check its cable, or move the pod with `rookery drain`"), nil
	}
	addrs, err := l.pod.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return nil, fmt.Errorf("list the pod's addresses: %w", err)
	}
	for _, want := range l.Addrs() {
		if !slices.ContainsFunc(addrs, func(a netlink.Addr) bool { return a.IP.Equal(want.AsSlice()) }) {
			return l.fault(fmt.Sprintf("a program in the pod has removed %s from %s", want, l.Interface),
				"give the pod the address that the program sets, or restart it"), nil
		}
	}
	return nil, nil
}

// explainSilence is for an interface that no witness answers.
func (l *Link) explainSilence(ctx context.Context, witnesses []netip.Addr) (*podoptions.LANFault, error) {
	device := l.Parent.Attrs().Name
	found, err := announce.Probe(ctx, l.Parent, witnesses)
	switch {
	case err != nil:
		return nil, err
	case len(found) > 0 && l.wireless:
		return l.fault("other machines answer the Wi-Fi device "+device+", but not the pod",
			"connect the machine by cable, or install the kernel's module ipvlan and restart the pod"), nil
	case len(found) > 0:
		return l.fault("other machines answer the device "+device+", but not the pod",
			"let the switch or the hypervisor pass other MAC and IP addresses at this machine's port, or use ipvlan"), nil
	}
	// A LAN without its router is quiet too. That it is the right one shows by the machine's own address, or by a client.
	machine, err := l.Machine()
	if err != nil || len(machine) > 0 {
		return nil, err
	}
	neighbours, err := l.pod.NeighList(l.index, netlink.FAMILY_V4)
	if err != nil {
		return nil, fmt.Errorf("list the pod's neighbours: %w", err)
	}
	heard := func(n netlink.Neigh) bool {
		return n.State&(netlink.NUD_REACHABLE|netlink.NUD_STALE|netlink.NUD_DELAY) != 0
	}
	if slices.ContainsFunc(neighbours, heard) {
		return nil, nil
	}
	return l.fault(fmt.Sprintf("nothing has answered on the device %s, not even %s", device, witnesses[0]),
		"check the network's subnet, gateway and parent, and the VLANs of the switch's port"), nil
}

// rivals asks who else has the interface's addresses. A macvlan also hears Docker's containers on its parent. An
// ipvlan gets no answers to a probe.
func (l *Link) rivals(ctx context.Context) (found answers, err error) {
	if link, err := l.pod.LinkByIndex(l.index); err == nil && link.Type() == "ipvlan" {
		return l.parentsRivals(ctx)
	}
	err = l.inPod(func(link netlink.Link) (err error) {
		found, err = announce.Probe(ctx, link, l.Addrs())
		return err
	})
	return found, err
}

func (l *Link) parentsRivals(ctx context.Context) (answers, error) {
	return announce.Probe(ctx, l.Parent, l.Addrs())
}

func (l *Link) checkVacant(ctx context.Context, ask func(context.Context) (answers, error)) error {
	found, err := l.askTwice(ctx, ask)
	if fault := l.conflict(found); fault != nil {
		return fault
	}
	return err
}

// askTwice collects the answers to two brief probes, since one frame is lost easily.
func (l *Link) askTwice(ctx context.Context, ask func(context.Context) (answers, error)) (answers, error) {
	all := answers{}
	for range 2 {
		brief, cancel := context.WithTimeout(ctx, vacancyTime)
		found, err := ask(brief)
		cancel()
		if err != nil {
			return nil, fmt.Errorf("probe the LAN of the device %s: %w", l.Parent.Attrs().Name, err)
		}
		maps.Copy(all, found)
	}
	return all, ctx.Err()
}

func (l *Link) conflict(found answers) *podoptions.LANFault {
	for _, addr := range l.Addrs() {
		if mac := found[addr]; mac != nil {
			return &podoptions.LANFault{
				Address: addr, What: fmt.Sprintf("the machine or container with the MAC address %s has %s", mac, addr),
				Do: "stop that one, or choose a free address outside of the DHCP range",
			}
		}
	}
	return nil
}
