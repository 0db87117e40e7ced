package services

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/knftables"

	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/api/reach"
	"github.com/rundigitalplatform/rookery/network/clienttunnel"
	"github.com/rundigitalplatform/rookery/network/nft"
)

// publication is a Service with the ports that it publishes, one for each of spec.ports.
type publication struct {
	svc   *corev1.Service
	ports []published.Port
}

// route is where a published port leads on this peer. Of several that have a port, the first counts.
type route struct {
	port published.Port
	to   []netip.AddrPort // none: nowhere. Port 0: to the port that the client asked for
	from []netip.Addr     // the only clients that it leads; nil: all
}

// publishedRules writes the rules of published ports of one IP family. It is pure.
type publishedRules struct {
	self    Self
	own     netip.Addr // the peer's address on the pod network
	objects objects
	site    Site
	hosts   Hosts

	table    table
	lookUp   []string
	services []string // lookUp without what programs hold, and for any address
	routes   []route
}

// rules returns the whole section, and where its ports lead. The publications are in the order of their precedence,
// and what programs hold comes before them all.
func (r *publishedRules) rules(all []publication, held []Unserved) (nft.State, []route) {
	r.table = table{chains: map[string]nft.Chain{}, sets: map[string]nft.Set{}, dead: map[netip.Addr]struct{}{}}
	for _, h := range held {
		if !r.ofFamily(h.Port) {
			continue
		}
		r.lookUp = append(r.lookUp, r.match(h.Port)+" return")
		if !h.Passing { // else the flows that pass there go on
			r.routes = append(r.routes, route{port: h.Port})
		}
	}
	for _, pub := range all {
		for i, port := range pub.ports {
			if r.ofFamily(port) && len(r.self.clusterIPs(pub.svc)) > 0 {
				r.publish(pub.svc, pub.svc.Spec.Ports[i], port)
			}
		}
	}
	if len(r.table.chains) > 0 {
		r.hooks()
		r.loopbackHooks()
	}
	r.departureRules()
	r.arrivalRules()
	r.gatewayRules()
	r.fixedRules()
	if r.siteRules(r.site); len(r.table.chains) == 0 {
		return nft.NewState(), nil
	}
	return nft.State{Chains: r.table.chains, Sets: r.table.sets}, r.routes
}

func (r *publishedRules) ofFamily(port published.Port) bool {
	return !port.Addr.IsValid() || r.self.has(port.Addr)
}

// match is the part of a rule that finds packets for the port.
func (r *publishedRules) match(port published.Port) string {
	ip, text := r.self.family(), strings.ToLower(string(port.Protocol))+" dport "+port.Numbers()
	switch {
	case !port.Everywhere():
		return fmt.Sprintf("%s daddr %s %s", ip, port.Addr, text)
	case ip == knftables.IPv4Family && port.First <= 53 && 53 <= port.Last:
		// The machine's stub resolver has such an address, and may start later than these rules are written.
		return "ip daddr != 127.0.0.2-127.255.255.255 " + text
	}
	return text
}

// publish writes the rule that finds a port, and its chains. Only these change with the endpoints. A port without
// endpoints is not translated, so the kernel refuses its clients.
func (r *publishedRules) publish(svc *corev1.Service, spec corev1.ServicePort, port published.Port) {
	p := svcPort{t: &r.table, self: r.self, svc: svc, port: spec, proto: strings.ToLower(string(port.Protocol))}
	p.name = fmt.Sprintf("published/%s/%s/%s/%d", svc.Namespace, svc.Name, p.proto, port.First)
	if r.objects.split != nil {
		p.split = r.objects.split(svc)
	}
	slicesOf := r.objects.slices(svc.Namespace + "/" + svc.Name)
	used := reach.Nodes(slicesOf, r.objects.alive, r.objects.reached)
	all := portEndpoints(slicesOf, spec, p.split, used, r.self, r.table.dead)
	if port.First != port.Last {
		for i, e := range all {
			all[i].at = netip.AddrPortFrom(e.at.Addr(), 0)
		}
	}
	to := publishedEndpoints(svc, all, r.self)
	find := r.match(port) + " goto " + p.name
	r.services = append(r.services, find)
	if port.Everywhere() && !published.IsPublicOn(svc, r.self.Node) {
		find = nft.MatchPrivate(r.self.family(), r.self.Exposed) + " " + find
	}
	r.lookUp = append(r.lookUp, find)
	r.routes = append(r.routes, route{port: port, to: flowTargets(all, to)})
	if len(to) == 0 {
		r.table.chains[p.name] = nft.Chain{Rules: []string{"accept"}}
		return
	}
	ip, balanced := p.ip(), "cluster-"+p.name
	p.balance(balanced, to)
	rules := []string{fmt.Sprintf("%s saddr %s %s saddr set %s goto %s", ip, nft.Loopback(r.self.family()), ip, r.own, balanced)}
	if slices.ContainsFunc(to, func(e endpoint) bool { return !e.local }) {
		rules = append(rules, fmt.Sprintf("%s saddr != %s fib saddr type != local meta mark set %#x",
			ip, r.self.ClusterCIDR.Masked(), clienttunnel.EntryMark))
	}
	if len(published.SourceRanges(svc)) == 0 {
		r.table.chains[p.name] = nft.Chain{Rules: append(rules, "goto "+balanced)}
		return
	}
	if ranges := p.sources(); len(ranges) > 0 {
		rules = append(rules, fmt.Sprintf("%s saddr { %s } goto %s", ip, strings.Join(ranges, " , "), balanced))
	}
	r.table.chains[p.name] = nft.Chain{Rules: append(rules, "drop")}
}

// publishedEndpoints are those that get new connections. While none is ready, all do: in Docker a container answers at
// its ports whatever its health.
func publishedEndpoints(svc *corev1.Service, all []endpoint, self Self) []endpoint {
	if svc.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal {
		all = slices.DeleteFunc(slices.Clone(all), func(e endpoint) bool { return !e.local })
	}
	if ready := usable(all, false); len(ready) > 0 {
		return near(ready, self.Node, self.Zone)
	}
	return all
}

// flowTargets are the endpoints with which a UDP flow may stay: those that get new ones, and all that serve.
func flowTargets(all, chosen []endpoint) (targets []netip.AddrPort) {
	for _, e := range all {
		if e.ready || e.terminatingButServes || slices.Contains(chosen, e) {
			targets = append(targets, e.at)
		}
	}
	return targets
}

func (r *publishedRules) hook(name string, kind knftables.BaseChainType, at knftables.BaseChainHook, priority int,
	format string, args ...any) {
	r.table.chains[name] = nft.Chain{
		Hook:  &nft.Hook{Type: kind, Hook: at, Priority: knftables.BaseChainPriority(fmt.Sprint(priority))},
		Rules: []string{fmt.Sprintf(format, args...)},
	}
}

// hooks look up new connections to the machine's own addresses, after Services and host ports (-99) have.
// A packet from outside may name a loopback address too, and must not get what is published only there.
func (r *publishedRules) hooks() {
	ip, never := r.self.family(), r.self.ServiceCIDR.Masked().String() // the cluster's DNS has a local address in it
	if ip == knftables.IPv6Family {
		never += " , fe80::/10" // not for a packet that is sent on
	}
	r.table.chains["published"] = nft.Chain{Rules: r.lookUp}
	r.hook("published-prerouting", knftables.NATType, knftables.PreroutingHook, -98,
		"fib daddr type local %s daddr != { %s , %s } jump published", ip, never, nft.Loopback(r.self.family()))
	r.hook("published-output", knftables.NATType, knftables.OutputHook, -98,
		"fib daddr type local %s daddr != { %s } jump published", ip, never)
}

// loopbackHooks lead clients on localhost to pods. The kernel routes no packet with a loopback address off the machine,
// and NAT changes the source only after routing. So such a packet has the peer's own address while it is routed, in
// both directions; the first one gets it in the port's chain. IPv4's route_localnet would have to be set on the
// devices towards other peers, and IPv6 has no such setting.
func (r *publishedRules) loopbackHooks() {
	args := []any{r.self.family(), nft.Loopback(r.self.family()), r.own}
	r.hook("published-loopback-output", knftables.FilterType, knftables.OutputHook, -101,
		"%[1]s saddr %[2]s ct status dnat ct direction original ct reply %[1]s daddr %[3]s %[1]s saddr set %[3]s", args...)
	r.hook("published-loopback-source", knftables.NATType, knftables.PostroutingHook, nft.BeforeSNAT-1,
		"%[1]s saddr %[3]s ct status dnat ct original %[1]s saddr %[2]s snat to %[3]s fully-random", args...)
	r.hook("published-loopback-prerouting", knftables.FilterType, knftables.PreroutingHook, -99,
		"%[1]s daddr %[2]s ct status dnat ct direction reply ct reply %[1]s daddr %[3]s %[1]s daddr set %[3]s", args...)
	r.hook("published-loopback-input", knftables.FilterType, knftables.InputHook, 1000,
		"%[1]s daddr %[3]s ct status dnat ct direction reply ct original %[1]s saddr %[2]s "+
			"%[1]s daddr set ct original %[1]s saddr", args...)
}
