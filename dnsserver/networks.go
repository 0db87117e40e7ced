package dnsserver

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/reach"
)

// Pods is what the server needs to answer this peer's pods as Docker's resolver does: each with the names on its own
// networks, see [podoptions.DNS]. With the zero value no pod gets such answers; else all but Remote are required.
type Pods struct {
	Kube *Kube
	// At is the UID of this peer's pod with that address, "" if there is none. It must not block.
	At func(netip.Addr) string
	// Remote tells whether an address is in another peer's pod range. Its pods ask here while their daemon is away.
	Remote func(netip.Addr) bool
	// Dial connects from the network namespace of a pod.
	Dial func(ctx context.Context, uid, network string, to netip.AddrPort) (net.Conn, error)
}

// asker is a pod that has Docker's resolver.
type asker struct {
	*corev1.Pod
	podoptions.DNS
	addr     netip.Addr // that the question came from
	networks []string
	remote   bool // it runs on another peer
}

// asker returns the pod at an address if it has Docker's resolver. known is false while that cannot be told.
func (p Pods) asker(addr netip.Addr) (a *asker, known bool) {
	if p.Kube == nil {
		return nil, true
	}
	addr = addr.Unmap()
	if p.remote(addr) {
		pod := p.Kube.podAt(addr)
		if pod == nil || !p.Kube.Synced() {
			return nil, false
		}
		return p.askerOf(pod, addr), true
	}
	uid := p.At(addr)
	if uid == "" {
		return nil, true
	}
	if !p.Kube.Synced() {
		return nil, false
	}
	if pods := lookup[*corev1.Pod](p.Kube.pods, byUID, uid); len(pods) > 0 {
		return p.askerOf(pods[0], addr), true
	}
	return nil, true
}

// askerOf is nil for a pod without Docker's resolver.
func (p Pods) askerOf(pod *corev1.Pod, addr netip.Addr) *asker {
	// A pod with options that cannot be read is not started, and the node agent says why.
	options, err := podoptions.Of(pod.Annotations)
	if err != nil || options.DNS == nil {
		return nil
	}
	return &asker{Pod: pod, DNS: *options.DNS, addr: addr, networks: podoptions.Networks(pod.Labels), remote: p.remote(addr)}
}

func (p Pods) remote(addr netip.Addr) bool { return p.Remote != nil && p.Remote(addr.Unmap()) }

// networkZone answers the names on networks.
type networkZone struct {
	kube    *Kube
	domain  string // the cluster's, canonical
	alive   func(node string) bool
	reached func(node string) bool // nil: all are
}

// lookup answers q for a pod. ours is false when its networks have no such name.
func (z networkZone) lookup(a *asker, q dns.Question) (r reply, ours bool) {
	name := dns.CanonicalName(q.Name)
	// An alias such as example.com gives the name other addresses. Its mail servers and the like stay what they are.
	if dns.IsSubDomain(z.domain, name) || !asksAddress(q) && dns.CountLabel(name) > 1 {
		return reply{}, false
	}
	ips, ours := z.resolve(a, strings.TrimSuffix(name, "."))
	if !a.IPv6 && slices.ContainsFunc(ips, netip.Addr.Is4) {
		// On Docker's networks without IPv6, programs listen on 0.0.0.0 alone.
		ips = slices.DeleteFunc(ips, netip.Addr.Is6)
	}
	if r.answer = addresses(q.Name, q.Qtype, unique(ips)); len(r.answer) == 0 {
		r.authority = []dns.RR{soa(q.Name, z.domain)}
	}
	return r, ours
}

func asksAddress(q dns.Question) bool {
	return q.Qtype == dns.TypeA || q.Qtype == dns.TypeAAAA || q.Qtype == dns.TypeANY
}

// resolve finds the addresses of a lower-case name without the last dot.
func (z networkZone) resolve(a *asker, name string) (ips []netip.Addr, exists bool) {
	if target, linked := a.Links[name]; linked {
		name = strings.ToLower(target)
	}
	found, tasks := z.services(a, name), false
	if service, cut := strings.CutPrefix(name, "tasks."); cut && len(found) == 0 {
		found, tasks = z.services(a, service), true
	}
	for _, svc := range found {
		ips = append(ips, z.addressesOf(a, svc, tasks)...)
	}
	if len(found) == 0 {
		ips = z.pod(a, name)
	}
	return ips, len(found)+len(ips) > 0
}

// services are those that have the name, or NAME.NETWORK, on one of the pod's networks. Those of its own namespace
// hide all others, so that a project that joins a shared network takes no name from another.
func (z networkZone) services(a *asker, name string) []*corev1.Service {
	var own, others []*corev1.Service
	for _, network := range a.networks {
		found := z.kube.named(network, name)
		if short, cut := strings.CutSuffix(name, "."+strings.ToLower(network)); cut {
			found = append(found, z.kube.named(network, short)...)
		}
		for _, svc := range found {
			switch {
			case svc.Namespace == a.Namespace:
				own = append(own, svc)
			case z.kube.shares(a.Namespace, network) && z.kube.shares(svc.Namespace, network):
				others = append(others, svc)
			}
		}
	}
	if len(own) > 0 {
		return own
	}
	return others
}

// addressesOf are the addresses that a name of the Service gives the pod; with tasks, those of all its pods.
func (z networkZone) addressesOf(a *asker, svc *corev1.Service, tasks bool) (ips []netip.Addr) {
	names, _ := podoptions.NamesOf(svc.Annotations) // it was found by them
	selector := labels.SelectorFromValidatedSet(svc.Spec.Selector)
	if svc.Namespace == a.Namespace && !selector.Empty() && selector.Matches(labels.Set(a.Labels)) {
		// A program may bind to its own name, and may do so before the API has its address.
		ips = append(podAddresses(a.Pod), a.addr)
	}
	switch {
	case tasks || names.Direct || headless(svc):
		return append(ips, z.tasks(svc)...)
	case len(ips) > 0:
		return ips
	}
	return addrs(svc.Spec.ClusterIPs)
}

// tasks are the addresses of a Service's pods, ready or not: replicas look for each other in order to become ready.
func (z networkZone) tasks(svc *corev1.Service) (ips []netip.Addr) {
	of := z.kube.Slices(svc.Namespace, svc.Name)
	used := reach.Nodes(of, z.alive, z.reached)
	for _, slice := range of {
		for _, ep := range slice.Endpoints {
			if !ptr.Deref(ep.Conditions.Terminating, false) && (ep.NodeName == nil || used(*ep.NodeName)) {
				ips = append(ips, addrs(ep.Addresses)...)
			}
		}
	}
	return ips
}

// pod finds a pod of the same namespace and network by its name, which is the hostname of a replica.
func (z networkZone) pod(a *asker, name string) []netip.Addr {
	pod := z.kube.pod(a.Namespace, name)
	if pod == nil || ended(pod) {
		return nil
	}
	if !slices.ContainsFunc(podoptions.Networks(pod.Labels), func(n string) bool { return slices.Contains(a.networks, n) }) {
		return nil
	}
	return podAddresses(pod)
}

func ended(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
}

func podAddresses(pod *corev1.Pod) (ips []netip.Addr) {
	for _, ip := range pod.Status.PodIPs {
		ips = append(ips, addrs([]string{ip.IP})...)
	}
	return ips
}
