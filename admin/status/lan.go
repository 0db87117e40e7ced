package status

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/api/sitewire"
	"github.com/rundigitalplatform/rookery/control/controller"
)

// LAN is what the peers have found of the addresses that clients use.
type LAN struct {
	// Reports are by peer, of those that have answered. nil: it has an earlier version, or answers for no address.
	Reports map[string]*sitewire.Report
	// Site are the site's addresses, and Ranges those for Services.
	Site   []adminapi.SiteAddress
	Ranges []controller.AddressRange
}

// Parts of the IDs that [SoundStandbys] reads.
const unansweredPart, isolatedPart = "unanswered", "lan"

// lanView has the reports of the peers that live.
type lanView struct {
	reports map[string]*sitewire.Report
	// complete: none is missing. Else a peer may be on a LAN of which nothing is known.
	complete bool
}

func (c comparison) lanView() lanView {
	v := lanView{reports: map[string]*sitewire.Report{}, complete: true}
	for _, node := range c.Nodes {
		switch r := c.LAN.Reports[node.Name]; {
		case !c.Alive(node.Name):
		case r == nil:
			v.complete = false
		default:
			v.reports[node.Name] = r
		}
	}
	v.complete = v.complete && len(v.reports) > 0
	return v
}

// peers are those whose report matches, sorted.
func (v lanView) peers(match func(*sitewire.Report) bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(v.reports)), func(peer string) bool { return !match(v.reports[peer]) })
}

func (v lanView) on(addr netip.Addr) []string {
	return v.peers(func(r *sitewire.Report) bool {
		return slices.ContainsFunc(r.LANs, func(n netip.Prefix) bool { return n.Contains(addr) })
	})
}

func (v lanView) holders(addr netip.Addr) []string {
	return v.peers(func(r *sitewire.Report) bool { return slices.Contains(r.Held, addr) })
}

// probed are the peers whose probes of an address have had that result, and the holder that they name.
func (v lanView) probed(addr netip.Addr, answered bool) (peers []string, holder string) {
	for _, peer := range slices.Sorted(maps.Keys(v.reports)) {
		for _, p := range v.reports[peer].Probes {
			if p.Address == addr && p.Answered == answered {
				peers, holder = append(peers, peer), p.Holder
			}
		}
	}
	return peers, holder
}

// networks says in a clause which ones of an address's IP family the peers are on.
func (v lanView) networks(like netip.Addr) string {
	var all []string
	for _, r := range v.reports {
		for _, n := range r.LANs {
			if n.Addr().Is4() == like.Is4() {
				all = append(all, n.String())
			}
		}
	}
	if len(all) == 0 {
		return "they have no LAN of its IP family"
	}
	slices.Sort(all)
	return "they are on " + joined(slices.Compact(all), "and")
}

// addresses are the problems of the site's addresses and of those of Services, as clients on the LAN meet them.
func (c comparison) addresses() (all []adminwire.Problem) {
	v := c.lanView()
	for _, s := range c.Services {
		all = append(all, c.serviceAddresses(v, s)...)
	}
	for _, a := range c.LAN.Site {
		addr, _ := netip.ParseAddr(a.Address) // nobody has probed the zero address
		if p := c.unanswered(v, addr); p.What != "" {
			p.ID, p.What = unansweredID(a.Address), "the site "+p.What
			all = append(all, p)
		}
	}
	return slices.Concat(all, c.deadPorts(v), v.isolated(), v.staleRanges(c.LAN.Ranges))
}

func unansweredID(addr string) string { return "site-address/" + addr + "/" + unansweredPart }

// serviceAddresses has one problem of each kind, for the first of a Service's addresses that has it.
func (c comparison) serviceAddresses(v lanView, s *corev1.Service) (all []adminwire.Problem) {
	if s.Spec.Type != corev1.ServiceTypeLoadBalancer || s.DeletionTimestamp != nil || published.Is(s) {
		return nil
	}
	seen := map[string]bool{}
	for _, at := range s.Status.LoadBalancer.Ingress {
		addr, _ := netip.ParseAddr(at.IP) // nobody holds the zero address
		for _, p := range []adminwire.Problem{v.stranded(addr), c.unanswered(v, addr), c.soleHolder(v, addr)} {
			if p.What != "" && !seen[p.ID] {
				seen[p.ID], all = true, append(all, c.about("Service", s, p))
			}
		}
	}
	return all
}

// stranded is the problem of an address that is held where no client asks for it; zero: it is not.
func (v lanView) stranded(addr netip.Addr) adminwire.Problem {
	if !v.complete || len(v.holders(addr)) == 0 || len(v.on(addr)) > 0 {
		return adminwire.Problem{}
	}
	return adminwire.Problem{
		ID: "address", Severity: adminwire.Critical, Early: adminwire.Remark,
		What: fmt.Sprintf("has the address %s, which is on no LAN of the peers that run: %s", addr, v.networks(addr)),
		Do: "if the LAN has another subnet now, run `rookery settings set load-balancer-addresses=FIRST-LAST`, and " +
			"correct any address that the Service asks for; else check the peers' cables. If a router leads that address " +
			"to this LAN, annotate the Service with " + acceptAnnotation + "=true",
	}
}

// unanswered is the problem of an address for which no peer gets an answer; zero: one does, or none has tried.
func (c comparison) unanswered(v lanView, addr netip.Addr) adminwire.Problem {
	failed, holder := v.probed(addr, false)
	report, heard := c.LAN.Reports[holder]
	if answered, _ := v.probed(addr, true); len(failed) == 0 || len(answered) > 0 || !heard || !c.Alive(holder) {
		return adminwire.Problem{}
	}
	p := adminwire.Problem{
		ID: unansweredPart, Severity: adminwire.Critical, Early: adminwire.Hidden,
		What: fmt.Sprintf("does not answer at %s, as probed from %s: ", addr, joined(failed, "and")),
	}
	if report == nil || !slices.Contains(report.Held, addr) {
		p.What += "it falls to " + holder + ", which does not report that it holds it"
		p.Do = "give all peers the same version and the same load-balancer-addresses, which `rookery settings` shows; or " +
			adminwire.ReadLog(holder)
		return p
	}
	p.What += holder + " holds it, but " + discovery(addr) + " for it does not pass"
	p.Do = passAdvice(holder)
	if len(failed) == 1 {
		p.Do += ". The fault may also be at " + failed[0]
	}
	return p
}

func discovery(addr netip.Addr) string {
	if addr.Is4() {
		return "ARP"
	}
	return "neighbour discovery"
}

func passAdvice(peer string) string {
	return "look at the switch, access point or hypervisor of " + peer + ": it needs the VLAN of the other peers, " +
		"and no client isolation, ARP inspection or IP filter"
}

// soleHolder is the remark on an address that no other peer could take over; zero: one could, or that is not known.
func (c comparison) soleHolder(v lanView, addr netip.Addr) adminwire.Problem {
	failed, _ := v.probed(addr, false)
	able := slices.DeleteFunc(v.on(addr), func(peer string) bool { return slices.Contains(failed, peer) })
	if !v.complete || len(v.reports) < 2 || len(able) != 1 || !slices.Contains(v.holders(addr), able[0]) {
		return adminwire.Problem{}
	}
	return adminwire.Problem{
		ID: "survival", Severity: adminwire.Remark, LostWith: able[0],
		What: fmt.Sprintf("would not survive the loss of %s: no other peer reaches the LAN of its address %s", able[0], addr),
		Do:   "unless that is intended, connect another peer to that LAN",
	}
}

// isolated are the peers that get no answer for an address for which another peer does.
func (v lanView) isolated() (all []adminwire.Problem) {
	for _, peer := range slices.Sorted(maps.Keys(v.reports)) {
		for _, probe := range v.reports[peer].Probes {
			others, _ := v.probed(probe.Address, true)
			if probe.Answered || len(others) == 0 {
				continue
			}
			target, endangered, advice := probe.Address.String(), "an address that moves to it", passAdvice(peer)
			if probe.Holder == "" {
				target = "its router " + target
			}
			if held := v.reports[peer].Held; len(held) > 0 {
				endangered = held[0].String() + ", which it holds"
				advice += ". Meanwhile, `rookery cordon " + peer + "` moves the site's address away"
			}
			p := adminwire.OnPeer(peer, isolatedPart, adminwire.Warning, fmt.Sprintf(
				"its %s for %s gets no answer, while that of %s does: clients may not reach %s",
				discovery(probe.Address), target, others[0], endangered), advice)
			p.Early = adminwire.Hidden
			all = append(all, p)
			break
		}
	}
	return all
}

// staleRanges remarks on addresses for Services that are on no LAN, before a Service gets one.
func (v lanView) staleRanges(ranges []controller.AddressRange) []adminwire.Problem {
	for _, r := range ranges {
		inRange := func(n netip.Prefix) bool { return n.Contains(r.First) || r.Contains(n.Addr()) }
		used := v.peers(func(report *sitewire.Report) bool {
			return slices.ContainsFunc(report.LANs, inRange) || slices.ContainsFunc(report.Held, r.Contains)
		})
		if v.complete && len(used) == 0 {
			return []adminwire.Problem{{
				ID: "settings/load-balancer-addresses", Severity: adminwire.Remark,
				What: fmt.Sprintf("the load-balancer-addresses from %s to %s are on no LAN of the peers that run: %s",
					r.First, r.Last, v.networks(r.First)),
				Do: "unless a router leads them to this LAN, run `rookery settings set load-balancer-addresses=FIRST-LAST`",
			}}
		}
	}
	return nil
}

// SoundStandbys returns the site's addresses without the standbys whose probes, by the problems of s, get no answer.
func SoundStandbys(s adminapi.Status) []adminapi.SiteAddress {
	has := func(id string) bool {
		return slices.ContainsFunc(s.Problems, func(p adminwire.Problem) bool { return p.ID == id })
	}
	all := slices.Clone(s.Addresses)
	for i, a := range all {
		all[i].Standby = slices.DeleteFunc(slices.Clone(a.Standby), func(peer string) bool {
			return has(unansweredID(a.Address)) || has(adminwire.PeerID(peer, isolatedPart))
		})
	}
	return all
}
