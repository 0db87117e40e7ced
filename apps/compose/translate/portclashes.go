package translate

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/published"
)

// checkAddress tells where the host_ip of a mapping is; false: it is not to be published.
func (t *translation) checkAddress(m mapping) bool {
	addr, key := m.host.Addr, m.service.key("ports")
	if !addr.IsValid() || len(t.site.Ports) == 0 {
		return true
	}
	var family, peers []string // that have its IP family, and the address itself
	for _, peer := range slices.Sorted(maps.Keys(t.site.Ports)) {
		has := t.site.Ports[peer].Addresses
		if slices.ContainsFunc(has, func(a netip.Addr) bool { return a.Is4() == addr.Is4() }) {
			family = append(family, peer)
		}
		if slices.Contains(has, addr) {
			peers = append(peers, peer)
		}
	}
	switch {
	case len(family) == 0:
		t.warn(key, "%s is not published: the cluster has no addresses of that IP family; remove the entry", m.host)
		return false
	case addr.IsUnspecified() || addr.IsLoopback():
	case len(peers) > 0 && len(peers) < len(t.site.Peers):
		t.note(key, "ports at %s answer only on %s, which has that address; without the address they answer on "+
			"every peer", addr, strings.Join(peers, ", "))
		tie := fmt.Sprintf("the ports at %s (only %s has that address: publish them without it)", addr, peers[0])
		if len(peers) == 1 && !slices.Contains(t.plan.Ties, tie) {
			t.plan.Ties = append(t.plan.Ties, tie)
		}
	case len(peers) == 0 && len(t.site.Ports) < len(t.site.Peers):
		t.warn(key, "no peer that answers has the address %s: its ports are closed until one has", addr)
	case len(peers) == 0:
		t.refuse(key, "no peer has the address %s: remove it, so that the port answers on every peer", addr)
	}
	return true
}

// checkProject refuses a mapping for each service among the others that has its port.
func (t *translation) checkProject(m mapping, others []mapping) {
	refused := map[*service]bool{}
	for _, other := range others {
		if both, clash := m.host.Overlap(other.host); clash && !refused[other.service] {
			refused[other.service] = true
			t.plan.Findings = append(t.plan.Findings, compose.Finding{
				Severity: compose.Refusal, Path: m.service.key("ports"), Against: other.service.Name,
				Message: fmt.Sprintf("%s is also published by the service %s, and a port leads to one place on all peers: "+
					"%s; or take one of the two services down", both, other.service.Name, m.cure()),
			})
		}
	}
}

// cure says how to do without the port, and without those that are known to be taken.
func (m mapping) cure(taken ...published.Port) string {
	if m.host.First != m.host.Last {
		return "publish a range without it"
	}
	above := published.Port{Protocol: m.host.Protocol, First: m.host.First, Last: lastFreePort}
	if above.First < 1024 {
		above.First += 8000
	}
	other, ok := freePort(above, "", append(slices.Clip(taken), m.host))
	if !ok {
		return "publish another one"
	}
	example := fmt.Sprintf("%d:%d/%s", other.First, m.target, strings.ToLower(string(m.host.Protocol)))
	return fmt.Sprintf("publish another one, such as %q", strings.TrimSuffix(example, "/tcp"))
}

// checkPeers tells of programs and other projects that have a port of the mapping. Admission knows the other clashes.
func (t *translation) checkPeers(m mapping) {
	peersOf, running := map[published.Holder][]string{}, false
	var taken []published.Port
	for _, peer := range slices.Sorted(maps.Keys(t.site.Ports)) {
		for _, h := range t.site.Ports[peer].Holders {
			taken = append(taken, h.Port)
			both, clash := m.host.Overlap(h.Port)
			switch {
			case !clash:
			case h.Namespace == t.plan.Namespace:
				running = running || both == m.host
			case h.Program != "" && (h.Aside() && m.host.Everywhere() || m.host.Passing(both)):
			default:
				if both.Everywhere() { // a program may have a socket for each IP family
					both.Addr = m.host.Addr
				}
				if h.Port = both; !slices.Contains(peersOf[h], peer) {
					peersOf[h] = append(peersOf[h], peer)
				}
			}
		}
	}
	severity := compose.Refusal
	if running { // it is published already, and the clash must not hold up an update
		severity = compose.Warning
	}
	for h, peers := range peersOf {
		t.plan.Findings = append(t.plan.Findings, compose.Finding{
			Severity: severity, Path: m.service.key("ports"), PortHolder: h.Namespace,
			Message: m.clash(h, strings.Join(peers, ", "), m.cure(taken...)),
		})
	}
}

// clash says who has a port of the mapping on these peers, and what to do.
func (m mapping) clash(h published.Holder, peers, cure string) string {
	switch {
	case h.Program == "":
		return fmt.Sprintf("%s is published by the Service %s of the namespace %s, and a port leads to one place on "+
			"all peers: %s", h.Port, h.Service, h.Namespace, cure)
	case h.Program == "rookery":
		return fmt.Sprintf("%s is Rookery's own on %s: %s; or move Rookery's in its configuration (port, gossip-port, "+
			"wireguard-port, kubelet-port, lan-dns)", h.Port, peers, cure)
	case slices.Contains([]string{"conmon", "rootlessport", "docker-proxy", "dockerd"}, h.Program):
		return fmt.Sprintf("%s is published by a container of Docker or Podman on %s: stop that (`rookery compose "+
			"adopt` takes over a stopped project with its volumes); or %s", h.Port, peers, cure)
	case (h.Port.First == 51820 || h.Port.First == 7820) && h.Port.Protocol == "UDP":
		return fmt.Sprintf("%s is in use on %s, by a VPN or by the pod network: %s; or stop that VPN, or give the "+
			"peers another wireguard-port", h.Port, peers, cure)
	}
	if m.host.Everywhere() && !h.Port.Everywhere() {
		cure += "; or put an address of the machine before the port"
	}
	return fmt.Sprintf("%s is in use by %s on %s, which keeps it: stop that there; or %s", h.Port, h.Program, peers, cure)
}
