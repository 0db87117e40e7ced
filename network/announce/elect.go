package announce

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/api/sitewire"
	"github.com/rundigitalplatform/rookery/network/nft"
	"github.com/rundigitalplatform/rookery/network/overlay"
)

// duties are what this peer has to do about the addresses.
type duties struct {
	mine    map[netip.Addr]bool   // it answers for these
	watched map[netip.Addr]string // it probes these, which the named peers are to answer for
}

// elect returns this peer's duties for the addresses of Services; own are its other LANs.
func (a *Announcer) elect(own []netip.Prefix) (duties, error) {
	services, err := a.cfg.Services.Lister().List(labels.Everything())
	if err != nil {
		return duties{}, fmt.Errorf("list services: %w", err)
	}
	services = slices.DeleteFunc(services, func(s *corev1.Service) bool { return s.Spec.Type != corev1.ServiceTypeLoadBalancer })
	slices.SortFunc(services, func(a, b *corev1.Service) int { // the same on all peers
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	able := map[netip.Addr][]string{} // who can answer for all Services that have the address
	var near []string
	var peers []Peer
	var lans map[string][]netip.Prefix
	for _, svc := range services {
		for _, addr := range a.addresses(svc) {
			if lans == nil {
				if near, err = a.neighbours(); err != nil {
					return duties{}, err
				}
				peers = a.cfg.Peers()
				lans = a.lansOfAll(peers, own)
			}
			candidates, err := a.candidates(svc, heard(addr, peers, lans, near))
			if err != nil {
				return duties{}, err
			}
			able[addr] = together(able[addr], candidates)
		}
	}
	d := duties{mine: map[netip.Addr]bool{}, watched: map[netip.Addr]string{}}
	for addr, candidates := range able {
		switch holder := owner(addr, preferWired(candidates, peers)); {
		case holder == a.cfg.Self:
			d.mine[addr] = true
		case holder != "" && slices.Contains(probers(addr, holder, heard(addr, peers, lans, near)), a.cfg.Self):
			d.watched[addr] = holder
		}
	}
	return d, nil
}

// preferWired returns the wired candidates, if there are any. It returns all candidates while one has not announced
// its medium.
func preferWired(candidates []string, peers []Peer) []string {
	var wired []string
	for _, p := range peers {
		switch {
		case !slices.Contains(candidates, p.Name):
		case p.Medium == sitewire.UnknownMedium:
			return candidates
		case p.Medium == sitewire.Wired:
			wired = append(wired, p.Name)
		}
	}
	if len(wired) == 0 {
		return candidates
	}
	return wired
}

// probers are the peers on an address's LAN that probe its holder. Two tell a fault of the holder from their own, and
// more would only add broadcasts.
func probers(addr netip.Addr, holder string, onLAN []string) []string {
	others := slices.DeleteFunc(slices.Clone(onLAN), func(p string) bool { return p == holder })
	slices.SortFunc(others, func(a, b string) int { return cmp.Compare(score(addr, b), score(addr, a)) })
	return others[:min(len(others), 2)]
}

// together are those in both lists; where there is none it is who is in the first, or in the second if that is empty:
// one Service is served then, and the other not.
func together(a, b []string) []string {
	both := slices.DeleteFunc(slices.Clone(a), func(p string) bool { return !slices.Contains(b, p) })
	for _, list := range [][]string{both, a} {
		if len(list) > 0 {
			return list
		}
	}
	return b
}

// neighbours are the peers that can answer on this one's segment. Those behind a router are not
// heard there: an address of theirs would be lost to everybody here.
func (a *Announcer) neighbours() ([]string, error) {
	address := a.cfg.Address()
	link, err := overlay.LinkOf(address)
	if err != nil {
		return nil, err
	}
	segment, err := overlay.Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(link, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, fmt.Errorf("list addresses of device %s: %w", link.Attrs().Name, err)
	}
	near := func(addr netip.Addr) bool {
		return slices.ContainsFunc(segment, func(s netlink.Addr) bool { return s.Scope == unix.RT_SCOPE_UNIVERSE && s.Contains(addr.AsSlice()) })
	}
	return those(a.cfg.Peers(), func(p Peer) bool { return p.Name == a.cfg.Self || slices.ContainsFunc(p.Addresses, near) }), nil
}

// lansOfAll are the other LANs of the peers, by name. This peer knows its own before the others do.
func (a *Announcer) lansOfAll(peers []Peer, own []netip.Prefix) map[string][]netip.Prefix {
	all := map[string][]netip.Prefix{}
	for _, p := range peers {
		if all[p.Name] = own; p.Name != a.cfg.Self {
			all[p.Name] = a.lansOf(p.Name)
		}
	}
	return all
}

// heard are the peers that an address can be asked of. If it is in another LAN of some peer, these are the peers on
// that LAN, by any of their devices. Else they are the neighbours.
func heard(addr netip.Addr, peers []Peer, lans map[string][]netip.Prefix, neighbours []string) []string {
	has := func(network netip.Prefix) bool { return network.Contains(addr) }
	for _, first := range peers {
		if i := slices.IndexFunc(lans[first.Name], has); i >= 0 {
			return those(peers, func(p Peer) bool {
				return slices.ContainsFunc(lans[p.Name], has) || slices.ContainsFunc(p.Addresses, lans[first.Name][i].Contains)
			})
		}
	}
	return neighbours
}

// those are the names of the peers that are on a segment: of those that can be dialled, if there are any.
func those(peers []Peer, on func(Peer) bool) []string {
	var dialled, hidden []string
	for _, p := range peers {
		switch {
		case !on(p):
		case p.Hidden:
			hidden = append(hidden, p.Name)
		default:
			dialled = append(dialled, p.Name)
		}
	}
	if len(dialled) == 0 {
		return hidden
	}
	return dialled
}

// addresses are the Service's that the cluster has given out.
func (a *Announcer) addresses(svc *corev1.Service) (out []netip.Addr) {
	// A published one has the addresses of the peers or of the site.
	if a.cfg.Ours == nil || svc.Spec.Type != corev1.ServiceTypeLoadBalancer || published.Is(svc) {
		return nil
	}
	for _, in := range svc.Status.LoadBalancer.Ingress {
		if addr, err := netip.ParseAddr(in.IP); err == nil && slices.Contains(a.cfg.Families, nft.FamilyOf(addr)) && a.cfg.Ours(addr) {
			out = append(out, addr)
		}
	}
	return out
}

// candidates are those of the peers that can answer for the Service: all, or those with
// an endpoint where the traffic has to stay on the peer that it comes to.
func (a *Announcer) candidates(svc *corev1.Service, peers []string) ([]string, error) {
	if svc.Spec.ExternalTrafficPolicy != corev1.ServiceExternalTrafficPolicyLocal {
		return peers, nil
	}
	of, err := a.cfg.Slices.Lister().EndpointSlices(svc.Namespace).List(labels.SelectorFromSet(labels.Set{discoveryv1.LabelServiceName: svc.Name}))
	if err != nil {
		return nil, fmt.Errorf("list endpoint slices: %w", err)
	}
	ready, serving := map[string]bool{}, map[string]bool{}
	for _, slice := range of {
		for _, e := range slice.Endpoints {
			if e.NodeName == nil {
				continue
			}
			if e.Conditions.Ready == nil || *e.Conditions.Ready {
				ready[*e.NodeName] = true
			} else if e.Conditions.Serving != nil && *e.Conditions.Serving {
				serving[*e.NodeName] = true
			}
		}
	}
	for _, with := range []map[string]bool{ready, serving} {
		if out := slices.DeleteFunc(slices.Clone(peers), func(p string) bool { return !with[p] }); len(out) > 0 {
			return out, nil
		}
	}
	return nil, nil
}

// owner is the candidate that answers for an address, by rendezvous hashing (Thaler and
// Ravishankar, 1998): if a peer goes, only its own addresses move, and they are spread.
// "" without candidates.
func owner(addr netip.Addr, candidates []string) string {
	if len(candidates) == 0 {
		return ""
	}
	return slices.MaxFunc(candidates, func(a, b string) int {
		return cmp.Or(cmp.Compare(score(addr, a), score(addr, b)), cmp.Compare(a, b))
	})
}

func score(addr netip.Addr, peer string) uint64 {
	h := fnv.New64a()
	h.Write(addr.AsSlice())
	h.Write([]byte(peer))
	x := h.Sum64() // FNV alone tells names that differ at their end badly apart; this is splitmix64's end
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
