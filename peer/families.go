package peer

import (
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	corelisters "k8s.io/client-go/listers/core/v1"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/internal/private"
	"github.com/rundigitalplatform/rookery/network"
	"github.com/rundigitalplatform/rookery/network/policy"
	"github.com/rundigitalplatform/rookery/network/services"
)

// families are the cluster's ranges with this peer's share of each, from its first one.
func families(settings identity.Settings, first netip.Prefix) (out []network.Family) {
	shares := settings.PeerCIDRs(first)
	for i, r := range settings.Ranges() {
		out = append(out, network.Family{PodCIDR: shares[i], ClusterCIDR: r.PodCIDR, ServiceCIDR: r.ServiceCIDR, DNS: r.DNS})
	}
	return out
}

// policySelves are what the rules of NetworkPolicies know of the peer, by IP family.
func policySelves(self cluster.Peer, settings identity.Settings) (out []policy.Self) {
	for _, f := range families(settings, self.PodCIDR) {
		out = append(out, policy.Self{Node: self.Name, DNS: f.DNS, Pods: f.PodCIDR, Cluster: f.ClusterCIDR})
	}
	return out
}

// balancerSelves are what the rules of Services know of the peer, by IP family.
func balancerSelves(name, zone string, advertised netip.Addr, settings identity.Settings) (out []services.Self) {
	for _, r := range settings.Ranges() {
		out = append(out, services.Self{
			Node: name, ClusterCIDR: r.PodCIDR, ServiceCIDR: r.ServiceCIDR, DNS: r.DNS, Zone: zone,
			Exposed: private.IsPublic(advertised),
		})
	}
	return out
}

// zoneOf is where a Node is, by its label; "" if it does not say.
func zoneOf(nodes corelisters.NodeLister, name string) string {
	n, err := nodes.Get(name)
	if err != nil {
		return "" // not there yet
	}
	return n.Labels[corev1.LabelTopologyZone]
}

// dnsPort is where the cluster's DNS listens, so that port 53 of the machine stays free.
func dnsPort(packets Packets, settings identity.Settings) uint16 {
	var addrs []netip.Addr
	for _, r := range settings.Ranges() {
		addrs = append(addrs, r.DNS)
	}
	return packets.DNSPort(addrs...)
}
