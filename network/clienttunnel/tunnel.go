// Package clienttunnel carries the packets of published ports between the peer that a client asked and the peer of the
// pod, with the client's address in them. It is VXLAN inside the pod network; docs/design/published.md says why.
//
// Package network/services chooses the connections, by [EntryMark]. Package network says when there is a tunnel.
package clienttunnel

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
)

const (
	// Device is the tunnel's, for all peers.
	Device = "rookery-pub"
	// EntryMark on a connection's first packet sends it through the tunnel, where [Tunnel.Carries] allows that.
	// Each mark is also the number of its routing table.
	EntryMark = 0x52000000
	// returnMark plus a peer's index marks the connections that have entered at that peer.
	returnMark, indexMask = 0x53000000, 0xffff

	// MirrorPort is the first at which peers send back the probes of the pod network.
	MirrorPort = 512

	// port is unassigned, and below the ranges that are commonly published.
	port = 290
	// Only root can bind these source ports, and random SNAT never picks them.
	firstSourcePort, lastSourcePort = 512, 599
)

// Tunnel is this peer's end, as it should be.
type Tunnel struct {
	Self  Ranges
	Peers []Ranges // not empty
	MTU   int      // of the pod network
	// Carries has the [Prober]'s verdicts, by pod range. Clients enter the tunnel only where it is true. A range without
	// a verdict stays as the kernel has it: masqueraded at first, and unchanged by a restart.
	Carries map[netip.Prefix]bool
}

// Ranges are the pod ranges of a peer, one of each of the cluster's IP families, in the same order for all peers.
type Ranges []netip.Prefix

// end is the peer's address in outer headers: of IPv4 if it has that, whose header is smaller.
func (r Ranges) end() netip.Addr {
	i := slices.IndexFunc(r, func(p netip.Prefix) bool { return p.Addr().Is4() })
	return r[max(i, 0)].Masked().Addr().Next()
}

// index tells peers apart: the last 16 bits of the prefix, which is a /24 or a /64.
func (r Ranges) index() uint16 {
	return binary.BigEndian.Uint16(r[0].Addr().AsSlice()[r[0].Bits()/8-2:])
}

func (r Ranges) mark() int { return returnMark + int(r.index()) }

// frameAddress is the destination of frames between two peers. It tells the receiver who sent them. It is a multicast
// address, which the kernel does not forward unless the rules vouch for the frame: without rules the tunnel is shut.
func frameAddress(from, to Ranges) net.HardwareAddr {
	return binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16([]byte{0x0b, 0x58}, from.index()), to.index())
}
