package cluster

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"

	"github.com/rundigitalplatform/rookery/internal/host/sockets"
)

// ErrNoAddress says that the machine has no address by which others could reach it.
var ErrNoAddress = errors.New("this machine has no network address yet; connect it, or give one with --advertise-address")

// FixedAddress advertises the address that the user gave.
func FixedAddress(a netip.Addr) func(netip.Addr, []netip.AddrPort) (netip.Addr, error) {
	return func(netip.Addr, []netip.AddrPort) (netip.Addr, error) { return a, nil }
}

// Devices are a machine's network devices, among whose addresses a peer finds its own.
type Devices struct {
	Sockets sockets.Stack  // nil: this machine's
	Own     []netip.Prefix // the cluster's networks, its first IP family first; their addresses are not the machine's
}

// Addresses is [Devices.Addresses] of this machine.
func Addresses(own []netip.Prefix) ([]netip.Addr, error) { return Devices{Own: own}.Addresses() }

// AddressTowards is the one from which the kernel reaches the first of towards that it has
// a route to; zero if it has none to any. own is [Devices.Own]. No packet is sent.
func AddressTowards(towards []netip.AddrPort, own []netip.Prefix) (netip.Addr, error) {
	ours, err := Devices{Own: own}.list()
	if err != nil {
		return netip.Addr{}, err
	}
	return ours.towards(sockets.Kernel{}, towards), nil
}

// Addresses are the machine's global and unique local ones that are there to stay, IPv4 first.
func (d Devices) Addresses() ([]netip.Addr, error) {
	ours, err := d.list()
	return ours.lasting(), err
}

// OtherAddress is the machine's address of the other IP family than a, on the device that
// has a; zero if there is none. The current one stays while it is that; zero: none is known yet.
func (d Devices) OtherAddress(a, current netip.Addr) (netip.Addr, error) {
	ours, err := d.list()
	if err != nil {
		return netip.Addr{}, err
	}
	return ours.other(a, current), nil
}

// local is an address of the machine: global or unique local, and in use.
type local struct {
	netip.Addr
	link int
	// temporary: one of the IPv6 addresses that change every day (RFC 8981). Peers are to
	// be found where they were, so these are not told to anybody.
	temporary bool
	bits      int // the length of its network
}

type locals []local

// list returns the addresses outside the cluster's own networks, IPv4 first.
func (d Devices) list() (out locals, _ error) {
	all, err := sockets.OrKernel(d.Sockets).Addresses()
	for _, x := range all {
		inside := func(p netip.Prefix) bool { return p.Contains(x.Addr()) }
		if x.Addr().IsGlobalUnicast() && !x.Tentative && !slices.ContainsFunc(d.Own, inside) {
			out = append(out, local{x.Addr(), x.Link, x.Temporary, x.Bits()})
		}
	}
	return out, err
}

func (l locals) has(a netip.Addr) bool { return l.find(a).IsValid() }

// find returns the zero value if the machine lacks the address.
func (l locals) find(a netip.Addr) local {
	if i := slices.IndexFunc(l, func(x local) bool { return x.Addr == a }); i >= 0 {
		return l[i]
	}
	return local{}
}

// isBeside tells whether one of the peers has another address of x's network.
func (x local) isBeside(peers []netip.AddrPort) bool {
	network := netip.PrefixFrom(x.Addr, x.bits)
	return slices.ContainsFunc(peers, func(p netip.AddrPort) bool { return p.Addr() != x.Addr && network.Contains(p.Addr()) })
}

func (l locals) lasting() (all []netip.Addr) {
	for _, x := range l {
		if !x.temporary {
			all = append(all, x.Addr)
		}
	}
	return all
}

// on is the first lasting address of a device in a family; zero if it has none.
func (l locals) on(link int, v4 bool) netip.Addr {
	for _, x := range l {
		if x.link == link && x.Is4() == v4 && !x.temporary {
			return x.Addr
		}
	}
	return netip.Addr{}
}

// other is for [OtherAddress].
func (l locals) other(a, current netip.Addr) netip.Addr {
	i := slices.IndexFunc(l, func(x local) bool { return x.Addr == a })
	if i < 0 {
		return netip.Addr{}
	}
	stays := func(x local) bool {
		return x.Addr == current && x.Is4() != a.Is4() && x.link == l[i].link && !x.temporary
	}
	if slices.ContainsFunc(l, stays) {
		return current
	}
	return l.on(l[i].link, a.Is6())
}

// towards asks the kernel: a UDP socket that is connected sends nothing.
func (l locals) towards(stack sockets.Stack, peers []netip.AddrPort) netip.Addr {
	for _, p := range peers {
		c, err := stack.Dial(context.Background(), net.Dialer{}, "udp", p.String())
		if err != nil {
			continue // no route to this one; the next may have one
		}
		a := c.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap().WithZone("")
		c.Close()
		for _, x := range l {
			if x.Addr != a {
				continue
			}
			if lasting := l.on(x.link, a.Is4()); x.temporary && lasting.IsValid() {
				return lasting
			}
			return a
		}
	}
	return netip.Addr{}
}
