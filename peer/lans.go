package peer

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/network"
	"github.com/rundigitalplatform/rookery/network/announce"
	"github.com/rundigitalplatform/rookery/node"
)

// onLANs is a [PodNetwork] whose pods can have interfaces on the machine's LANs, as those of Linux can.
type onLANs interface {
	node.LANs
	AddressConflict() *announce.Conflict
	LANFaults() map[string]*podoptions.LANFault
	ProbeLANs(ctx context.Context, addrs []netip.Addr) (map[netip.Addr]string, error)
}

var _ onLANs = (*network.Network)(nil)

// lanConfig names parts that are made later. They are there before a pod is.
func lanConfig(p *Peer) network.LANConfig {
	return network.LANConfig{
		Withheld: p.rehearsal != nil,
		Down:     func(uid string) { p.agent.LANDown(uid) },
		Held: func() []netip.Addr {
			if p.announcer == nil {
				return nil
			}
			return p.announcer.Addresses()
		},
	}
}

// lanStrangers finds who answers for addresses on this peer's LANs. It does not ask for those of pods.
func lanStrangers(p *Peer) func(context.Context, []netip.Addr) (map[netip.Addr]string, error) {
	lister := p.api.Informers().Core().V1().Pods().Lister()
	return func(ctx context.Context, addrs []netip.Addr) (map[netip.Addr]string, error) {
		n, can := p.network.(onLANs)
		if !can {
			return nil, nil
		}
		var held []netip.Addr
		pods, _ := lister.List(labels.Everything()) // a cache has no errors
		for _, pod := range pods {
			held = append(held, podoptions.LANAddresses(pod.Annotations)...)
		}
		return n.ProbeLANs(ctx, slices.DeleteFunc(slices.Clone(addrs), func(addr netip.Addr) bool { return slices.Contains(held, addr) }))
	}
}

// lanProblems are those of the addresses that this peer and its pods have on LANs.
func lanProblems(p *Peer) func() []adminwire.Problem {
	lister := p.api.Informers().Core().V1().Pods().Lister()
	return func() (all []adminwire.Problem) {
		n, can := p.network.(onLANs)
		if !can {
			return nil
		}
		if c := n.AddressConflict(); c != nil {
			what := fmt.Sprintf("the device with the MAC address %s also uses the peer's address %s, "+
				"so clients and other peers reach either one", c.MAC, c.Address)
			all = append(all, adminwire.OnPeer(p.id.Name(), "conflict/"+c.Address.String(), adminwire.Critical, what, announce.RivalCure))
		}
		faults := n.LANFaults()
		if len(faults) == 0 {
			return all
		}
		pods, _ := lister.List(labels.Everything()) // a cache has no errors
		for _, pod := range pods {
			if f := faults[string(pod.UID)]; f != nil {
				what := fmt.Sprintf("the LAN does not reach pod %s/%s at %s: %s", pod.Namespace, pod.Name, f.Address, f.What)
				problem := adminwire.OnPeer(p.id.Name(), "lan-address/"+f.Address.String(), adminwire.Critical, what, f.Do)
				problem.Object = adminwire.Object{Kind: "Pod", Namespace: pod.Namespace, Name: pod.Name}
				all = append(all, problem)
			}
		}
		slices.SortFunc(all, func(a, b adminwire.Problem) int { return cmp.Compare(a.ID, b.ID) })
		return all
	}
}
