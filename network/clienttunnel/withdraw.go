package clienttunnel

import (
	"maps"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/network/conntrack"
	"github.com/rundigitalplatform/rookery/network/nft"
)

// Withdraw has the clients of a peer's pods masqueraded, also where [Tunnel.Open] fails. It forgets their UDP flows,
// which would go unanswered for as long as they send. cluster is the range of all pods.
func Withdraw(pods, cluster netip.Prefix) error {
	have, _, err := listRoutes(familyOf(pods))
	if err != nil {
		return err
	}
	entry := key(netlink.Route{Table: EntryMark, Dst: ipNet(pods)})
	maps.DeleteFunc(have, func(name string, _ netlink.Route) bool { return name != entry })
	if err := deleteRoutes(have); err != nil {
		return err
	}
	_, err = conntrack.Delete(nft.FamilyOf(pods.Addr()), tunnelledFlows{ipNet(pods), ipNet(cluster)})
	return err
}

type tunnelledFlows struct{ pods, cluster *net.IPNet }

// MatchConntrackFlow is netlink's filter: true deletes the flow.
func (f tunnelledFlows) MatchConntrackFlow(flow *netlink.ConntrackFlow) bool {
	answer := flow.Reverse
	return flow.Forward.Protocol == unix.IPPROTO_UDP && f.pods.Contains(answer.SrcIP) && !f.cluster.Contains(answer.DstIP)
}
