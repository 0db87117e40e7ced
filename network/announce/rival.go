package announce

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/rundigitalplatform/rookery/network/nft"
	"github.com/rundigitalplatform/rookery/network/overlay"
)

// rivalWait is how long [Rival] waits for an answer. It is below probeWait because `rookery check` waits too.
const rivalWait = 300 * time.Millisecond

// RivalCure is what to do about a device that has a peer's address.
const RivalCure = "give that device another address; reserve this machine's address in the router, " +
	"or choose one outside of the DHCP range"

// Rival asks the LAN whether another device has one of this machine's addresses, and returns its MAC address. That is
// nil if none answers, or if the address is not on a connected Ethernet device. Rival needs root.
func Rival(ctx context.Context, addr netip.Addr) (net.HardwareAddr, error) {
	local, err := overlay.LocalAddrs()
	if err != nil || !local[addr] || addr.IsLoopback() {
		return nil, err
	}
	link, err := overlay.LinkOf(addr)
	if err != nil || !connected(link) {
		return nil, err
	}
	answers, err := askAll(ctx, link, addr)
	if err != nil || len(answers) == 0 {
		return nil, err
	}
	harmless, err := harmlessMACs(ctx, link)
	if err != nil {
		return nil, err
	}
	for _, mac := range answers {
		if !harmless[mac.String()] {
			return mac, nil
		}
	}
	return nil, nil
}

// askAll returns the MAC addresses of all devices that answer a probe for addr.
func askAll(ctx context.Context, link netlink.Link, addr netip.Addr) (all []net.HardwareAddr, err error) {
	sockets, err := open(link, nil, familiesOf([]netip.Addr{addr}))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, sockets.close()) }()
	p, err := sockets.responders[place{link.Attrs().Index, nft.FamilyOf(addr)}].prober()
	if err != nil {
		return nil, err
	}
	claim := p.claim
	p.claim = func(frame []byte) (netip.Addr, net.HardwareAddr, bool) {
		claimed, by, ok := claim(frame)
		if ok && claimed == addr && !slices.Equal(by, p.own) {
			all = append(all, slices.Clone(by))
		}
		return claimed, by, ok
	}
	ctx, cancel := context.WithTimeout(ctx, rivalWait)
	defer cancel()
	_, err = p.run(ctx, []netip.Addr{addr})
	return all, err
}

// harmlessMACs may answer for the machine's address without a conflict: its own devices, since Linux answers on each
// of them, and its routers, which in some clouds answer for every address.
func harmlessMACs(ctx context.Context, link netlink.Link) (map[string]bool, error) {
	links, err := overlay.Dump(netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list devices: %w", err)
	}
	device, err := describe(link)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, rivalWait)
	defer cancel()
	routers, err := Probe(ctx, link, device.Gateways)
	all := map[string]bool{}
	for _, own := range links {
		all[own.Attrs().HardwareAddr.String()] = true
	}
	for _, mac := range routers {
		all[mac.String()] = true
	}
	return all, err
}

// Defend announces one of this machine's addresses, so that neighbours that have learnt a rival's MAC address reach
// this machine again (RFC 5227, section 2.4).
func Defend(addr netip.Addr) error {
	link, err := overlay.LinkOf(addr)
	if err != nil {
		return err
	}
	return Announce(link, []netip.Addr{addr})
}
