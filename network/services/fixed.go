package services

import (
	"fmt"
	"math"
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/knftables"

	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/api/reach"
	"github.com/rundigitalplatform/rookery/network/nft"
)

// Subnet has the addresses that a project has given its services on a network of Docker. Only its own pods reach them,
// so other projects may have the same.
type Subnet struct {
	Namespace string
	// Pods are its pods on this peer; not empty.
	Pods  []netip.Addr
	Fixed []Fixed
}

// Fixed is an address that leads to the pods of a Service, with every protocol and port.
type Fixed struct {
	Addr    netip.Addr
	Service string
}

// leadsTo tells whether a fixed address leads to the Service with this key.
func (h Hosts) leadsTo(key string) bool {
	for _, s := range h.Subnets {
		for _, f := range s.Fixed {
			if s.Namespace+"/"+f.Service == key {
				return true
			}
		}
	}
	return false
}

// fixedRules come before those of Services, since another project may have the address as an external IP.
func (r *publishedRules) fixedRules() {
	var rules []string
	ip := r.self.family()
	for _, s := range r.hosts.Subnets {
		set := "subnet-pods-" + s.Namespace
		for _, f := range s.Fixed {
			if r.self.has(f.Addr) {
				r.table.sets[set] = r.setOf(s.Pods)
				verdict := r.toFixed(s, f)
				rules = append(rules, fmt.Sprintf("%[1]s daddr %[2]s %[1]s saddr @%[3]s %[4]s", ip, f.Addr, set, verdict))
			}
		}
	}
	if len(rules) > 0 {
		r.table.chains["fixed"] = nft.Chain{Rules: rules}
		r.hook("fixed-prerouting", knftables.NATType, knftables.PreroutingHook, -110,
			"%s saddr %s jump fixed", ip, r.self.ClusterCIDR.Masked())
	}
}

// toFixed is what becomes of a connection to the address. Without a pod it is dropped, and so stays off the LAN.
func (r *publishedRules) toFixed(s Subnet, f Fixed) string {
	slicesOf := r.objects.slices(s.Namespace + "/" + f.Service)
	used := reach.Nodes(slicesOf, r.objects.alive, r.objects.reached)
	all := portEndpoints(slicesOf, anyPort(), nil, used, r.self, r.table.dead)
	to := reachable(all, false, r.self)
	every := published.Port{Addr: f.Addr, Protocol: corev1.ProtocolUDP, First: 1, Last: math.MaxUint16}
	r.routes = append(r.routes, route{port: every, to: flowTargets(all, to), from: s.Pods})
	switch len(to) {
	case 0:
		return "drop"
	case 1:
		return "dnat to " + to[0].at.Addr().String()
	}
	return dnatAddresses(to)
}

// setOf has those of the addresses that are of this family.
func (r *publishedRules) setOf(addrs []netip.Addr) nft.Set {
	set := nft.Set{Type: nft.AddressType(r.self.family()), Elements: map[string]string{}}
	for _, addr := range addrs {
		if r.self.has(addr) {
			set.Elements[addr.String()] = ""
		}
	}
	return set
}
