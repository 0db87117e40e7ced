package status

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/sitewire"
)

// deadPorts are the problems of the ports that have accepted the peers' probes, and now accept none. Each server has
// one, for its lowest.
func (c comparison) deadPorts(v lanView) (all []adminwire.Problem) {
	lost, probers, accepted := map[netip.AddrPort]sitewire.Port{}, map[netip.AddrPort][]string{}, map[netip.AddrPort]bool{}
	for _, peer := range slices.Sorted(maps.Keys(v.reports)) {
		for _, p := range v.reports[peer].Ports {
			if p.Outcome == sitewire.Accepted {
				accepted[p.Address] = true
			} else if c.Alive(p.Holder) && c.Alive(p.Server.Peer) { // else that is the problem
				lost[p.Address], probers[p.Address] = p, append(probers[p.Address], peer)
			}
		}
	}
	seen := map[metav1.Object]bool{}
	for _, address := range slices.SortedFunc(maps.Keys(lost), netip.AddrPort.Compare) {
		if kind, obj := c.serverOf(lost[address].Server); obj != nil && !accepted[address] && !seen[obj] {
			p := deadPort(lost[address], probers[address])
			p.Do += ". If that is intended: " + command("annotate "+strings.ToLower(kind), obj, acceptAnnotation+"=true")
			seen[obj], all = true, append(all, c.about(kind, obj, p))
		}
	}
	return all
}

// serverOf returns nil for one that has been deleted.
func (c comparison) serverOf(s sitewire.Server) (kind string, _ metav1.Object) {
	is := func(obj metav1.Object) bool { return obj.GetNamespace() == s.Namespace && obj.GetName() == s.Name }
	for _, svc := range c.Services {
		if !s.HostNetwork && is(svc) {
			return "Service", svc
		}
	}
	for _, d := range c.Deployments {
		if s.HostNetwork && is(d) {
			return "Deployment", d
		}
	}
	return "", nil
}

func deadPort(port sitewire.Port, probers []string) adminwire.Problem {
	p := adminwire.Problem{
		ID: "port", Severity: adminwire.Warning, Early: adminwire.Hidden,
		What: fmt.Sprintf("no longer answers at %s, as probed from %s: ", port.Address, joined(probers, "and")),
	}
	if port.Outcome == sitewire.Refused {
		p.What += "its pod on " + port.Server.Peer + " is ready, but connections are refused"
		p.Do = "have its program listen on 0.0.0.0 at the port that the files name; else look for a firewall that rejects it"
		return p
	}
	p.What += fmt.Sprintf("%s holds the address, and its pod on %s is ready, but the packets are dropped", port.Holder, port.Server.Peer)
	p.Do = "look for a new rule in the firewall of " + joined(slices.Compact([]string{port.Holder, port.Server.Peer}), "and")
	if port.Server.HostNetwork {
		p.Do += fmt.Sprintf(", and open the port on each peer, as by `ufw allow %d/tcp`", port.Address.Port())
	} else {
		p.Do += ", and for a NetworkPolicy"
	}
	return p
}
