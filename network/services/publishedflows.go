package services

import (
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/published"
)

// stalePublished matches the tracked UDP flows to published ports that the rules of now would not have made. A client
// that goes on sending would reach a pod that is gone, or nobody.
type stalePublished struct {
	was, is []route
	here    map[netip.Addr]bool // the machine's own addresses
}

// changed tells whether UDP is led anywhere else than before.
func (s stalePublished) changed() bool {
	udp := func(all []route) []route {
		return slices.DeleteFunc(slices.Clone(all), func(r route) bool { return r.port.Protocol != corev1.ProtocolUDP })
	}
	return !slices.EqualFunc(udp(s.was), udp(s.is), func(a, b route) bool {
		return a.port == b.port && slices.Equal(a.to, b.to) && slices.Equal(a.from, b.from)
	})
}

// MatchConntrackFlow is netlink's filter: true deletes the flow.
func (s stalePublished) MatchConntrackFlow(flow *netlink.ConntrackFlow) bool {
	asked, ok1 := netip.AddrFromSlice(flow.Forward.DstIP)
	answers, ok2 := netip.AddrFromSlice(flow.Reverse.SrcIP)
	asked, answers = asked.Unmap(), answers.Unmap()
	if !ok1 || !ok2 || flow.Forward.Protocol != unix.IPPROTO_UDP || !s.here[asked] && !asked.IsLoopback() {
		return false
	}
	port := published.One(corev1.ProtocolUDP, int32(flow.Forward.DstPort))
	port.Addr = asked
	client, _ := netip.AddrFromSlice(flow.Forward.SrcIP) // as valid as the other two
	leadsThere := func(to []netip.AddrPort) bool {
		return slices.ContainsFunc(to, func(e netip.AddrPort) bool {
			return e.Addr() == answers && (e.Port() == 0 || e.Port() == flow.Reverse.SrcPort)
		})
	}
	if to := targetsOf(s.is, client.Unmap(), port); len(to) > 0 {
		return !leadsThere(to)
	}
	return leadsThere(targetsOf(s.was, client.Unmap(), port))
}

func targetsOf(routes []route, client netip.Addr, port published.Port) []netip.AddrPort {
	for _, r := range routes {
		if _, ok := r.port.Overlap(port); ok && (r.from == nil || slices.Contains(r.from, client)) {
			return r.to
		}
	}
	return nil
}
