package status

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
)

// address says that the others look for this peer where it is not: at an address that was given, and
// that this machine does not have. While they find it nevertheless (a router passes that on), nothing
// is wrong; nor while this peer is alone.
func (f Facts) address() []adminwire.Problem {
	a, self := f.Address, f.Status.Peer
	if !a.Given.IsValid() || a.Given.IsLoopback() || len(f.Status.Peers) < 2 || a.Dialled {
		return nil
	}
	if a.Unread != nil {
		return []adminwire.Problem{f.own("address", adminwire.Warning, fmt.Sprintf("the addresses of %s are not known: %v",
			self, a.Unread), "check `ip address` on "+self)}
	}
	if slices.Contains(a.Have, a.Given.Unmap()) {
		return nil
	}
	return []adminwire.Problem{f.own("address", adminwire.Critical,
		fmt.Sprintf("the advertise-address of %s is %s, which its machine does not have (it has %v)", self, a.Given, a.Have),
		"give the machine that address again; or change or remove advertise-address in its configuration, and restart rookery")}
}

func (f Facts) network() (all []adminwire.Problem) {
	self := f.Status.Peer
	if f.Unrouted != "" {
		all = append(all, f.own("routes", adminwire.Critical, fmt.Sprintf("pods of %s may not reach pods on other peers: %s",
			self, f.Unrouted),
			"run `rookery check` on "+self+"; or switch to a network that works on every machine: `rookery net use wireguard`"))
	}
	for _, peer := range f.Status.Peers {
		if other, lives := f.Others[peer.Name]; lives {
			all = append(all, f.between(peer, other)...)
		}
	}
	return all
}

// between is what is wrong between this peer and one that lives. Both ends say it in the same words, under one ID.
func (f Facts) between(peer adminapi.PeerInfo, other Other) []adminwire.Problem {
	a, b := min(f.Status.Peer, peer.Name), max(f.Status.Peer, peer.Name)
	p := adminwire.Problem{ID: "link/" + a + "/" + b, Severity: adminwire.Critical, Patience: settleTime}
	switch {
	case other.Relay != "":
		p.What = fmt.Sprintf("peers %s and %s cannot dial each other reliably: their link is cut or loses packets, and %s relays their requests",
			a, b, other.Relay)
		p.Do = fmt.Sprintf("look at the cables, switches and firewalls between the two: %d/tcp, %d/tcp and udp, and %d/udp have to pass",
			f.Ports.API, f.Ports.Gossip, f.Ports.WireGuard)
	case other.Unmet != nil:
		p.What = fmt.Sprintf("peers %s and %s cannot dial each other: pod traffic, logs and replication "+
			"have no direct path: %s", a, b, other.Unmet)
		p.Do = fmt.Sprintf("in the firewall or router of one of the two, open %d/tcp, %d/tcp and udp, and %d/udp",
			f.Ports.API, f.Ports.Gossip, f.Ports.WireGuard)
	case f.Status.Network == "wireguard" || !peer.Hidden && other.Undialled == "":
		if !other.Silent {
			return nil
		}
		p.What = fmt.Sprintf("pods of %s and of %s do not reach each other directly: probes between them are lost", a, b)
		packets := map[string]string{"wireguard": fmt.Sprintf("%d/udp", f.Ports.WireGuard), "vxlan": "4789/udp"}
		p.Do = fmt.Sprintf("check the link between the two machines and their firewalls: %s must pass in both directions, "+
			"also in packets of the full MTU",
			cmp.Or(packets[f.Status.Network], "pods' packets"))
	default:
		who, whom := f.Status.Peer, peer.Name
		if !peer.Hidden {
			who, whom = whom, who
		}
		p.What = fmt.Sprintf("pods of %s and of %s may not reach each other: %s cannot dial %s, and the network %s needs both directions",
			a, b, who, whom, f.Status.Network)
		p.Do = fmt.Sprintf("run `rookery net use wireguard`, which needs only one direction; or open the firewall of %s", whom)
	}
	return []adminwire.Problem{p}
}
