package services

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"sigs.k8s.io/knftables"

	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/network/clienttunnel"
	"github.com/rundigitalplatform/rookery/network/nft"
)

// Hosts is what lets the peers pass for the one host of Docker. See docs/design/host-network.md.
type Hosts struct {
	// Listeners answer at the site's address and at the gateway. Of several with one port, the first counts.
	Listeners []Listener
	// Shut keeps clients outside the pod network from this peer's listeners: its firewall would not judge them.
	Shut bool
	// Open are the ports that Shut leaves out: the firewall would refuse no client there.
	Open []published.Port
	// Gateways have this peer's pods that name the host by its gateway.
	Gateways []Gateway
	// Bridge is a further address of that gateway, beside this peer's on the pod network; zero: there is none.
	Bridge netip.Addr
	// Machine are this machine's addresses on its LAN, one of each IP family.
	Machine []netip.Addr
	// Subnets are those of the projects that have pods here.
	Subnets []Subnet
}

func (h Hosts) shuts(port published.Port) bool { return h.Shut && !slices.Contains(h.Open, port) }

// Listener is a port at which a pod listens on all addresses of a peer.
type Listener struct {
	Port published.Port
	// Peer are that peer's addresses on the pod network.
	Peer []netip.Addr
}

// Gateway says whose programs some pods reach at the host's other ports.
type Gateway struct {
	Pods []netip.Addr
	// Peer is as in [Listener]; none: it is this one.
	Peer []netip.Addr
	// Ingress are the TCP ports of that peer's proxy. This peer's answers in its place, also when that one is gone.
	Ingress []uint16
}

// HostsChanged has [Publishing.Hosts] asked again at once. It does not block.
func (c *Controller) HostsChanged() { c.loop.Within(0) }

// pick returns the address of this family, or none.
func (r *publishedRules) pick(addrs []netip.Addr) netip.Addr {
	if i := slices.IndexFunc(addrs, r.self.has); i >= 0 {
		return addrs[i]
	}
	return netip.Addr{}
}

// eachListener calls f for those of this family, with the match of the port and the address of its peer.
func (r *publishedRules) eachListener(f func(port published.Port, match string, peer netip.Addr)) {
	for _, l := range r.hosts.Listeners {
		if peer := r.pick(l.Peer); peer.IsValid() && r.ofFamily(l.Port) {
			f(l.Port, strings.ToLower(string(l.Port.Protocol))+" dport "+l.Port.Numbers(), peer)
		}
	}
}

// listenersAtSite are the rules that lead the site's address to the listeners. A UDP server answers from the address
// that its route to the client has, so that is where each client is sent: pods to the peer's address on the pod network,
// and others to the machine's.
func (r *publishedRules) listenersAtSite(site, machine netip.Addr) (rules []string) {
	stranger := fmt.Sprintf("%s saddr != %s", r.self.family(), r.self.ClusterCIDR.Masked())
	r.eachListener(func(port published.Port, match string, peer netip.Addr) {
		to := []netip.AddrPort{netip.AddrPortFrom(peer, 0)}
		if peer == r.own {
			if r.hosts.shuts(port) { // what stays untranslated is refused
				rules = append(rules, fmt.Sprintf("%s %s fib saddr type != local accept", match, stranger))
			}
			rules = append(rules, fmt.Sprintf("%s %s dnat to %s", match, stranger, machine))
			to = append(to, netip.AddrPortFrom(machine, 0))
		} else {
			rules = append(rules, fmt.Sprintf("%s %s fib saddr type != local meta mark set %#x",
				match, stranger, clienttunnel.EntryMark))
		}
		rules = append(rules, fmt.Sprintf("%s dnat to %s", match, peer))
		port.Addr = site
		r.routes = append(r.routes, route{port: port, to: to})
	})
	return rules
}

// departureRules refuse clients of other peers' listeners that do not take the tunnel. They would be masqueraded as this
// peer, which the other's firewall trusts.
func (r *publishedRules) departureRules() {
	var rules []string
	ip := r.self.family()
	r.eachListener(func(_ published.Port, match string, peer netip.Addr) {
		if peer != r.own {
			rules = append(rules, fmt.Sprintf("%s daddr %s %s goto listeners-refuse", ip, peer, match))
		}
	})
	if len(rules) > 0 {
		r.table.chains["listeners-refuse"] = nft.Chain{Rules: []string{"meta l4proto tcp reject with tcp reset", "reject"}}
		r.table.chains["listeners-untunnelled"] = nft.Chain{Rules: rules}
		r.hook("listeners-forward", knftables.FilterType, knftables.ForwardHook, -1,
			"%[1]s saddr != %[2]s %[1]s daddr %[2]s oifname != %[3]q ct direction original jump listeners-untunnelled",
			ip, r.self.ClusterCIDR.Masked(), clienttunnel.Device)
	}
}

// arrivalRules hand clients that another peer has sent through the tunnel to this machine's listeners. The tunnel lets
// nothing else into the machine.
func (r *publishedRules) arrivalRules() {
	var rules []string
	machine := r.pick(r.hosts.Machine)
	if !machine.IsValid() {
		machine = r.own
	}
	r.eachListener(func(port published.Port, match string, peer netip.Addr) {
		if peer == r.own && !r.hosts.shuts(port) {
			rules = append(rules, fmt.Sprintf("%s dnat to %s", match, machine))
		}
	})
	if len(rules) > 0 {
		r.table.chains["listeners"] = nft.Chain{Rules: rules}
		r.hook("listeners-prerouting", knftables.NATType, knftables.PreroutingHook, -111,
			"iifname %q %s daddr %s jump listeners", clienttunnel.Device, r.self.family(), r.own)
	}
}

// gatewayRules give pods at their gateway what one host had: published ports, the listeners of all peers, and the
// programs of one machine. They come after the rules of this peer's own ports.
func (r *publishedRules) gatewayRules() {
	var all []netip.Addr
	ip := r.self.family()
	rules := slices.Clone(r.services)
	r.eachListener(func(_ published.Port, match string, peer netip.Addr) {
		rules = append(rules, fmt.Sprintf("%s dnat to %s", match, peer))
	})
	for _, g := range r.hosts.Gateways {
		all = append(all, g.Pods...)
		if peer := r.pick(g.Peer); peer.IsValid() && peer != r.own {
			set := "gateway-pods-" + nft.Name(peer)
			r.table.sets[set] = r.setOf(g.Pods)
			for _, port := range g.Ingress {
				rules = append(rules, fmt.Sprintf("%s saddr @%s tcp dport %d dnat to %s", ip, set, port, r.own))
			}
			rules = append(rules, fmt.Sprintf("%s saddr @%s dnat to %s", ip, set, peer))
		}
	}
	if len(all) == 0 {
		return
	}
	addresses := r.own.String()
	if r.hosts.Bridge.IsValid() && r.self.has(r.hosts.Bridge) {
		addresses = fmt.Sprintf("{ %s , %s }", r.own, r.hosts.Bridge)
		// Where Docker still has the address, a program may listen on that alone.
		rules = append(rules, fmt.Sprintf("fib daddr type != local dnat to %s", r.own))
	}
	r.table.sets["gateway-pods"] = r.setOf(all)
	r.table.chains["gateway"] = nft.Chain{Rules: rules}
	r.hook("gateway-prerouting", knftables.NATType, knftables.PreroutingHook, -96,
		"%[1]s daddr %[2]s %[1]s saddr @gateway-pods jump gateway", ip, addresses)
}
