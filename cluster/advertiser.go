package cluster

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/rundigitalplatform/rookery/internal/host/sockets"
	"github.com/rundigitalplatform/rookery/internal/private"
)

// Advertiser finds the address by itself. The current address stays while the machine has it, so that a second
// interface does not make it flap. Else the address is the first of these that the machine has:
//
//  1. the one that was lost;
//  2. the one from which the kernel reaches a known peer;
//  3. another one on the device of the lost one;
//  4. preferred;
//  5. any global one of the IP family of the current one, or of preferred; IPv4 first, if neither is valid.
//
// A network manager removes the address of a pulled cable, and Docker's or a VPN's remain. So an address that nothing
// shows to be the right one is a stopgap: it does not stay, and each call chooses again.
//
// Each call then checks the result against the known peers, and takes an address with a higher [rank] instead. So a
// peer whose modem was up before its LAN moves to the LAN. joined is the address with which the machine became a peer,
// or zero.
//
// Where a machine has none yet, as before a router is up, it is preferred at first; later the error is [ErrNoAddress].
// No packet is sent. The function must not be called concurrently.
func (d Devices) Advertiser(preferred, joined netip.Addr) func(netip.Addr, []netip.AddrPort) (netip.Addr, error) {
	return (&advertiser{devices: d, preferred: preferred, joined: joined}).advertise
}

type advertiser struct {
	devices   Devices
	preferred netip.Addr
	joined    netip.Addr

	// seen are all addresses that peers have had. They still show the LAN when, after a power cut, every peer advertises
	// its modem's address. And since a rank does not fall when a peer moves, two peers cannot chase each other.
	seen []netip.AddrPort

	settled local      // the last advertised address that was no stopgap; zero if there was none
	stopgap netip.Addr // zero unless the advertised address is one
}

func (a *advertiser) advertise(current netip.Addr, peers []netip.AddrPort) (netip.Addr, error) {
	ours, err := a.devices.list()
	if err != nil {
		return netip.Addr{}, err
	}
	next, stays := current, true
	if current == a.stopgap || !ours.has(current) {
		next, stays = a.choose(ours, current, peers)
	}
	for _, peer := range peers {
		if !slices.Contains(a.seen, peer) {
			a.seen = append(a.seen, peer)
		}
	}
	if best := a.best(ours, next, peers); best != next {
		next, stays = best, true
	}
	switch {
	case next.IsValid() && stays:
		a.settled, a.stopgap = ours.find(next), netip.Addr{}
	case next.IsValid():
		a.stopgap = next
	case !current.IsValid() && a.preferred.IsValid():
		next = a.preferred
	default:
		return netip.Addr{}, ErrNoAddress
	}
	return next, nil
}

// choose returns one of ours, or zero, and whether that is more than a stopgap.
func (a *advertiser) choose(ours locals, current netip.Addr, peers []netip.AddrPort) (next netip.Addr, stays bool) {
	lost := a.settled
	if ours.has(lost.Addr) {
		return lost.Addr, true
	}
	if routed := ours.find(ours.towards(sockets.OrKernel(a.devices.Sockets), peers)); routed.IsValid() {
		sameDevice := lost.IsValid() && routed.link == lost.link
		return routed.Addr, !current.IsValid() || sameDevice || routed.isBeside(peers)
	}
	if renewed := ours.on(lost.link, lost.Is4()); lost.IsValid() && renewed.IsValid() {
		return renewed, true
	}
	if ours.has(a.preferred) {
		return a.preferred, !lost.IsValid() && len(peers) == 0
	}
	known := cmp.Or(current, a.preferred)
	for _, other := range ours.lasting() {
		if !known.IsValid() || other.Is4() == known.Is4() {
			return other, false
		}
	}
	return netip.Addr{}, false
}

// rank is the evidence that the peers reach an address. Only a higher rank replaces the advertised address.
type rank int

const (
	rankNone   rank = iota
	rankRouted      // the machine joined in its network, and the route to a peer starts at it
	rankBeside      // a peer is in its network
	rankHome        // the machine joined in its network, and a peer is in it: two modems may have equal networks too
)

// best returns the address of the highest rank, and chosen itself among equals. It changes the IP family only towards
// the cluster's first: a machine may have IPv6 before DHCP has answered.
func (a *advertiser) best(ours locals, chosen netip.Addr, peers []netip.AddrPort) netip.Addr {
	if !chosen.IsValid() {
		return chosen
	}
	highest := a.rank(ours, ours.find(chosen), peers)
	if private.IsPublic(chosen) && a.routesFrom(ours, chosen, peers) {
		highest = max(highest, rankBeside) // a server does not leave its remote peers for a neighbour
	}
	for _, other := range ours {
		firstFamily := len(a.devices.Own) > 0 && a.devices.Own[0].Addr().Is4() == other.Is4()
		if other.Addr == chosen || other.temporary || other.Is4() != chosen.Is4() && !firstFamily {
			continue
		}
		if r := a.rank(ours, other, peers); r > highest {
			chosen, highest = other.Addr, r
		}
	}
	return chosen
}

func (a *advertiser) rank(ours locals, x local, peers []netip.AddrPort) rank {
	beside, joinedHere := x.isBeside(a.seen), netip.PrefixFrom(x.Addr, x.bits).Contains(a.joined)
	switch {
	case beside && joinedHere:
		return rankHome
	case beside:
		return rankBeside
	case joinedHere && a.routesFrom(ours, x.Addr, peers):
		return rankRouted
	}
	return rankNone
}

// routesFrom reports whether the kernel reaches one of the peers from addr.
func (a *advertiser) routesFrom(ours locals, addr netip.Addr, peers []netip.AddrPort) bool {
	return slices.ContainsFunc(peers, func(peer netip.AddrPort) bool {
		return ours.towards(sockets.OrKernel(a.devices.Sockets), []netip.AddrPort{peer}) == addr
	})
}
