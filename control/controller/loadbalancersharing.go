package controller

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/sharing"
)

// assignShared is [assign], but no Service gets an address that it does not have yet and that another namespace holds,
// unless that one shares it. A namespace holds the addresses that its Services have, then those in their externalIPs.
func assignShared(services []*corev1.Service, pool []AddressRange, shares sharing.Rule) map[*corev1.Service]grant {
	refusals, asking := map[*corev1.Service]string{}, slices.Clone(services)
	for {
		grants, settled := assign(asking, pool), true
		for addr, users := range usersOf(grants) {
			holders := holdersOf(addr, users, services)
			intruders := slices.DeleteFunc(slices.Clone(users), func(s *corev1.Service) bool {
				return slices.ContainsFunc(holders, func(holder string) bool { return shares(holder, s.Namespace) })
			})
			for _, s := range intruders {
				settled = false
				refusals[s] = fmt.Sprintf("%s belongs to the namespace %s: ask for another address; or %s", addr, holders[0], sharing.Cure(holders[0], s.Namespace))
			}
			if len(intruders) == len(users) { // only externalIPs hold it: who takes any address gets another
				pool = without(pool, addr)
			} else {
				asking = slices.DeleteFunc(asking, func(s *corev1.Service) bool { return slices.Contains(intruders, s) })
			}
		}
		if !settled {
			continue
		}
		for s, refusal := range refusals {
			if len(grants[s].addrs) == 0 {
				grants[s] = grant{refusal: refusal}
			}
		}
		return grants
	}
}

// usersOf are the Services that get each address, the oldest first.
func usersOf(grants map[*corev1.Service]grant) map[netip.Addr][]*corev1.Service {
	users := map[netip.Addr][]*corev1.Service{}
	for _, s := range slices.SortedFunc(maps.Keys(grants), func(a, b *corev1.Service) int {
		return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	}) {
		for _, addr := range grants[s].addrs {
			users[addr] = append(users[addr], s)
		}
	}
	return users
}

// holdersOf are the namespaces that hold an address, which users are about to get. There is at least one.
func holdersOf(addr netip.Addr, users, all []*corev1.Service) (holders []string) {
	for _, s := range users {
		if granted(s, familyOf(addr)) == addr {
			holders = append(holders, s.Namespace)
		}
	}
	if len(holders) > 0 {
		return holders
	}
	for _, s := range all {
		if slices.ContainsFunc(s.Spec.ExternalIPs, func(text string) bool { a, err := netip.ParseAddr(text); return err == nil && a == addr }) {
			holders = append(holders, s.Namespace)
		}
	}
	if slices.Sort(holders); len(holders) > 0 {
		return holders
	}
	return []string{users[0].Namespace}
}

// withoutPeers is the pool less the addresses of the Nodes: the other peers could not reach one whose address a Service
// has. A machine that is alone may give its own.
func withoutPeers(pool []AddressRange, nodes []*corev1.Node) []AddressRange {
	for _, node := range nodes {
		for _, at := range node.Status.Addresses {
			if addr, err := netip.ParseAddr(at.Address); err == nil && len(nodes) > 1 {
				pool = without(pool, addr)
			}
		}
	}
	return pool
}

// withoutPods is the pool less the addresses that pods have on LANs. A Service keeps one that it had first.
func withoutPods(pool []AddressRange, pods []*corev1.Pod, services []*corev1.Service) []AddressRange {
	for _, pod := range pods {
		for _, addr := range podoptions.LANAddresses(pod.Annotations) {
			if !slices.ContainsFunc(services, func(s *corev1.Service) bool { return granted(s, familyOf(addr)) == addr }) {
				pool = without(pool, addr)
			}
		}
	}
	return pool
}

// without is the pool less one address.
func without(pool []AddressRange, addr netip.Addr) (rest []AddressRange) {
	for _, r := range pool {
		if !r.Contains(addr) {
			rest = append(rest, r)
			continue
		}
		if r.First != addr {
			rest = append(rest, AddressRange{First: r.First, Last: addr.Prev()})
		}
		if r.Last != addr {
			rest = append(rest, AddressRange{First: addr.Next(), Last: r.Last})
		}
	}
	return rest
}
