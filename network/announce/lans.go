package announce

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/network/overlay"
)

// lan is a network with addresses for Services, on another device than the one with this peer's address.
type lan struct {
	network netip.Prefix
	device  int    // its index
	mac     string // another one needs other sockets
}

// otherLANs lists them, of Ethernet devices that have a carrier. A network that the main device has too is not among
// them, and one that several devices have is the first one's.
func (a *Announcer) otherLANs(main netlink.Link) (all []lan, err error) {
	if a.cfg.Overlaps == nil {
		return nil, nil
	}
	addrs, err := overlay.Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	seen := map[netip.Prefix]bool{}
	for _, addr := range addrs {
		if addr.LinkIndex == main.Attrs().Index {
			seen[networkOf(addr)] = true
		}
	}
	for _, addr := range addrs {
		network := networkOf(addr)
		if seen[network] || addr.Scope != unix.RT_SCOPE_UNIVERSE || network.IsSingleIP() || !a.cfg.Overlaps(network) {
			continue
		}
		link, err := netlink.LinkByIndex(addr.LinkIndex)
		if err != nil {
			continue // it has just gone
		}
		if is := link.Attrs(); connected(link) {
			seen[network], all = true, append(all, lan{network, is.Index, is.HardwareAddr.String()})
		}
	}
	slices.SortFunc(all, func(a, b lan) int { return a.network.Compare(b.network) })
	return all, nil
}

func ethernet(link netlink.Link) bool { return len(link.Attrs().HardwareAddr) == 6 }

func networkOf(addr netlink.Addr) netip.Prefix {
	ip, _ := netip.AddrFromSlice(addr.IP)
	bits, _ := addr.Mask.Size()
	return netip.PrefixFrom(ip.Unmap(), bits).Masked()
}

// watchDevices calls changed whenever a device or an address of the machine changes, until ctx ends. ended gets a
// value when the kernel's news stop before that, as when there were too many.
func watchDevices(ctx context.Context, changed func()) (ended <-chan struct{}, err error) {
	links, addrs, end := make(chan netlink.LinkUpdate), make(chan netlink.AddrUpdate), make(chan struct{}, 2)
	if err := netlink.LinkSubscribe(links, ctx.Done()); err != nil {
		return nil, fmt.Errorf("follow devices: %w", err)
	}
	go func() {
		for range links {
			changed()
		}
		end <- struct{}{}
	}()
	if err := netlink.AddrSubscribe(addrs, ctx.Done()); err != nil {
		return nil, fmt.Errorf("follow addresses: %w", err)
	}
	go func() {
		for range addrs {
			changed()
		}
		end <- struct{}{}
	}()
	return end, nil
}
