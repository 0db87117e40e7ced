package services

import (
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/network/nft"
)

// The maps of Services with all ports: from a cluster IP to a chain, and from it and a number to an endpoint.
const (
	serviceAddresses = "service-addresses"
	addressEndpoints = "service-addresses-endpoints"
)

// hasAllPorts tells whether the Service's cluster IPs lead to its pods with every protocol and port. Its ports then
// count only for its other addresses.
func hasAllPorts(svc *corev1.Service) bool {
	return svc.Annotations[podoptions.AllPortsAnnotation] == "true"
}

// allPortsBase adds to the base what Services with all ports share, and returns the rule that looks them up.
func allPortsBase(s nft.State, self Self) string {
	ip, address := self.family(), nft.AddressType(self.family())
	s.Sets[serviceAddresses] = nft.Set{Map: true, Type: address + " : verdict", Elements: map[string]string{}}
	s.Sets[addressEndpoints] = nft.Set{
		Map: true, Elements: map[string]string{},
		Type:   fmt.Sprintf("%s . integer : %[1]s", address),
		TypeOf: fmt.Sprintf("%s daddr . numgen random mod 65536 : %[1]s daddr", ip),
	}
	return fmt.Sprintf("%s daddr vmap @%s", ip, serviceAddresses)
}

// writeAllPorts writes the rules of the cluster IPs. p is of no port, and the endpoints have port 0.
func (p *svcPort) writeAllPorts(all []endpoint) {
	to := reachable(all, internalLocal(p.svc), p.self)
	tracked := endpoints{}
	for _, e := range slices.Concat(to, usable(all, false)) {
		tracked[e.at] = struct{}{}
	}
	for _, e := range all {
		if e.terminatingButServes { // may finish with its clients
			tracked[e.at] = struct{}{}
		}
	}
	for _, a := range p.self.clusterIPs(p.svc) {
		if a == p.self.DNS {
			continue
		}
		p.t.udp[frontend{addr: a}] = tracked
		if len(to) > 0 { // else nothing translates the address, and it is refused
			p.element(serviceAddresses, a.String(), "goto "+p.addressChain(a, to))
		}
	}
}

// addressChain writes the chain that sends connections for the address to the endpoints, and returns its name.
func (p *svcPort) addressChain(a netip.Addr, to []endpoint) string {
	if own := p.target("cluster-"+p.name, to); own.chain != "" {
		return own.chain
	}
	for i, e := range to {
		p.element(addressEndpoints, fmt.Sprintf("%s . %d", a, i), e.at.Addr().String())
	}
	name := fmt.Sprintf("%s-one-of-%d", serviceAddresses, len(to))
	p.t.chains[name] = nft.Chain{Rules: []string{
		fmt.Sprintf("dnat to %s daddr . numgen random mod %d map @%s", p.ip(), len(to), addressEndpoints),
	}}
	return name
}

// reachable are the endpoints of a Service with all ports that get connections: the usable ones, or else those that
// are not ready. A container of Docker is reached whatever its health, and may need that to become healthy.
func reachable(all []endpoint, localOnly bool, self Self) []endpoint {
	if to := usable(all, localOnly); len(to) > 0 {
		if localOnly {
			return to
		}
		return near(to, self.Node, self.Zone)
	}
	return slices.DeleteFunc(slices.Clone(all), func(e endpoint) bool { return e.terminating || localOnly && !e.local })
}

func internalLocal(svc *corev1.Service) bool {
	policy := svc.Spec.InternalTrafficPolicy
	return policy != nil && *policy == corev1.ServiceInternalTrafficPolicyLocal
}

// anyPort stands for all ports of a Service, which every slice of the family has as port 0. No valid port is so named.
func anyPort() corev1.ServicePort { return corev1.ServicePort{Name: "*"} }

// dnat is the rule that translates to an endpoint: only the address if it has port 0.
func (p *svcPort) dnat(to netip.AddrPort) string {
	if to.Port() == 0 {
		return "dnat to " + to.Addr().String()
	}
	return fmt.Sprintf("meta l4proto %s dnat to %s", p.proto, to)
}

// dnatAddresses is the rule that translates to one of the endpoints' addresses, and keeps the port.
func dnatAddresses(to []endpoint) string {
	rule := fmt.Sprintf("dnat to numgen random mod %d map {", len(to))
	for i, e := range to {
		rule += fmt.Sprintf("%s %d : %s", comma(i), i, e.at.Addr())
	}
	return rule + " }"
}

// awaited tells whether a change of a slice gives a Service with all ports, or with published ones, its first endpoint,
// which is used before it is ready. Its clients start at that moment.
func (c *Controller) awaited(now *discoveryv1.EndpointSlice) bool {
	svc := c.service(serviceKey(now))
	return svc != nil && (hasAllPorts(svc) || published.Is(svc)) && len(now.Endpoints) == 1
}
