package cluster

import (
	"net"
	"net/netip"
)

// OtherAddress is [Devices.OtherAddress] of this machine.
func OtherAddress(a, current netip.Addr, own []netip.Prefix) (netip.Addr, error) {
	return Devices{Own: own}.OtherAddress(a, current)
}

// PeerName tells which peer is on the other side of a connection that a peer
// protocol's listener gave; "" for any other connection.
func PeerName(c net.Conn) string {
	if pc, ok := c.(*peerConn); ok {
		return pc.name
	}
	return ""
}
