package services

import (
	"net"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/published"
)

// A project may name any address as its own, also one that others use.
func TestAFixedAddressEndsOnlyItsProjectsFlows(t *testing.T) {
	addr := netip.MustParseAddr
	fixed := published.Port{Addr: addr("192.0.2.53"), Protocol: corev1.ProtocolUDP, First: 1, Last: 65535}
	stale := stalePublished{here: map[netip.Addr]bool{fixed.Addr: true}, is: []route{{
		port: fixed, to: []netip.AddrPort{netip.AddrPortFrom(addr("10.42.1.6"), 0)}, from: []netip.Addr{addr("10.42.1.5")},
	}}}
	for client, want := range map[string]bool{"10.42.1.5": true, "10.42.1.7": false} {
		flow := &netlink.ConntrackFlow{
			Forward: netlink.IPTuple{Protocol: unix.IPPROTO_UDP, SrcIP: net.ParseIP(client), DstIP: fixed.Addr.AsSlice(), DstPort: 53},
			Reverse: netlink.IPTuple{SrcIP: fixed.Addr.AsSlice(), SrcPort: 53},
		}
		if got := stale.MatchConntrackFlow(flow); got != want {
			t.Errorf("the flow of %s is ended: %v", client, got)
		}
	}
}
