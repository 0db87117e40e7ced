package controller

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// addressAnnotations are those by which other load balancers for a LAN are asked for addresses, one of each IP family:
// MetalLB, kube-vip, Cilium, Calico, PureLB. The first that a Service has counts.
func addressAnnotations() []string {
	return []string{
		"metallb.io/loadBalancerIPs", "metallb.universe.tf/loadBalancerIPs", "kube-vip.io/loadbalancerIPs",
		"lbipam.cilium.io/ips", "io.cilium/lb-ipam-ips", "projectcalico.org/loadBalancerIPs", "purelb.io/addresses",
	}
}

// addressAnnotation is the one that counts; "": none, or spec.loadBalancerIP comes before it.
func addressAnnotation(s *corev1.Service) string {
	for _, key := range addressAnnotations() {
		if s.Spec.LoadBalancerIP == "" && strings.TrimSpace(s.Annotations[key]) != "" {
			return key
		}
	}
	return ""
}

// requested is what the Service asks for by name, as it is written; "" for any address.
func requested(s *corev1.Service) string {
	if key := addressAnnotation(s); key != "" {
		return s.Annotations[key]
	}
	return s.Spec.LoadBalancerIP
}

// wishes are the addresses that the Service asks for by name. ok is false unless they are addresses, of different families.
func wishes(s *corev1.Service) (all []netip.Addr, ok bool) {
	text := requested(s)
	if text == "" || text == "0.0.0.0" && addressAnnotation(s) != "" { // by that kube-vip is told to use DHCP
		return nil, true
	}
	var items []string
	if json.Unmarshal([]byte(text), &items) != nil { // Calico's form
		items = strings.Split(text, ",")
	}
	for _, item := range items {
		a, err := netip.ParseAddr(strings.TrimSpace(item))
		if err != nil || slices.ContainsFunc(all, func(b netip.Addr) bool { return a.Is4() == b.Is4() }) {
			return nil, false
		}
		all = append(all, a)
	}
	return all, true
}

// wishOf is the address of a family that the Service asks for by name; invalid: any.
func wishOf(s *corev1.Service, family corev1.IPFamily) netip.Addr {
	all, _ := wishes(s)
	if i := slices.IndexFunc(all, func(a netip.Addr) bool { return familyOf(a) == family }); i >= 0 {
		return all[i]
	}
	return netip.Addr{}
}

// keepServed is assign, except that a Service does not lose the address that it has for one that an annotation asks
// for in vain: that annotation may be left from another cluster. Its refusal stays.
func keepServed(services []*corev1.Service, assign func([]*corev1.Service) map[*corev1.Service]grant) map[*corev1.Service]grant {
	asked, refusals := slices.Clone(services), map[*corev1.Service]string{}
	for {
		grants, before := assign(asked), len(refusals)
		for i, s := range asked {
			if key := addressAnnotation(s); key != "" && grants[s].refusal != "" && len(s.Status.LoadBalancer.Ingress) > 0 {
				asked[i] = s.DeepCopy()
				maps.DeleteFunc(asked[i].Annotations, func(key, _ string) bool { return slices.Contains(addressAnnotations(), key) })
				refusals[services[i]] = fmt.Sprintf("the annotation %s is ignored: %s", key, grants[s].refusal)
			}
		}
		if len(refusals) > before {
			continue // what these keep is not free for others
		}
		for i, s := range services {
			if g := grants[asked[i]]; s != asked[i] {
				delete(grants, asked[i])
				g.refusal = refusals[s]
				grants[s] = g
			}
		}
		return grants
	}
}

// ignoredAnnotations says which annotations of other load balancers have no effect on a Service; "": none.
func ignoredAnnotations(s *corev1.Service) string {
	var said []string
	named, _ := wishes(s)
	for _, key := range slices.Sorted(maps.Keys(s.Annotations)) {
		domain, name, _ := strings.Cut(key, "/")
		switch {
		case !ofLoadBalancer(domain), slices.Contains([]string{"ip-allocated-from-pool", "vipHost", "allocated-by", "allocated-from"}, name):
			// not of this kind, or a note that the other one wrote
		case slices.Contains(addressAnnotations(), key):
			if strings.TrimSpace(s.Annotations[key]) == "" {
				break
			}
			if s.Annotations[key] != requested(s) {
				said = append(said, fmt.Sprintf("%s (the Service asks for %q elsewhere)", key, requested(s)))
			} else if s.Annotations[key] == "0.0.0.0" {
				said = append(said, key+" (addresses come from load-balancer-addresses, not by DHCP)")
			}
		case name == "allow-shared-ip" || strings.HasSuffix(name, "sharing-key"):
			if len(named) == 0 {
				said = append(said, key+" (Services share an address if each names it, as in spec.loadBalancerIP)")
			}
		case strings.Contains(strings.ToLower(name), "pool") || name == "service-group":
			if len(named) == 0 {
				said = append(said, key+" (there is one pool, load-balancer-addresses: name an address in spec.loadBalancerIP)")
			}
		default:
			said = append(said, key)
		}
	}
	if len(said) == 0 {
		return ""
	}
	return "these annotations of another load balancer have no effect: " + strings.Join(said, ", ")
}

// ofLoadBalancer tells whether annotations of a domain are for another load balancer of a LAN. Those for clouds are
// on many charts' Services, and nobody expects them to work elsewhere.
func ofLoadBalancer(domain string) bool {
	return slices.Contains([]string{
		"metallb.io", "metallb.universe.tf", "kube-vip.io", "lbipam.cilium.io", "io.cilium", "projectcalico.org", "purelb.io",
		"lb.kubesphere.io", "eip.openelb.kubesphere.io", "protocol.openelb.kubesphere.io", "loxilb.io", "svccontroller.k3s.cattle.io",
	}, domain)
}

// tellIgnored gives each Service with such annotations an event, once for as long as they are the same.
func (b *balancer) tellIgnored(services []*corev1.Service) {
	told := map[string]bool{}
	for _, s := range services {
		if text := ignoredAnnotations(s); text != "" && balanced(s) {
			key := string(s.UID) + text
			if told[key] = true; !b.ignored[key] {
				b.events.Event(s, corev1.EventTypeWarning, "AnnotationIgnored", text)
			}
		}
	}
	b.ignored = told
}
