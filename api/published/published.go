// Package published is the vocabulary of published ports: a Service of type LoadBalancer with the class [Class] answers
// at its ports on every peer's own addresses, loopback included. It is pure. Package network/services writes the rules,
// admission refuses clashes, a controller writes the status, and apps/compose/translate makes such Services of `ports`.
package published

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

const (
	// Class is the spec.loadBalancerClass of a Service whose ports are published.
	Class = "rookery/peers"
	// AddressAnnotation names the only address of the peers at which the ports answer, such as 127.0.0.1.
	// 0.0.0.0 and :: stand for all addresses of one IP family.
	AddressAnnotation = "rookery.io/publish-address"
	// RangesAnnotation lists ranges such as 50000-60000/udp, separated by commas. Each begins at a port of the Service
	// and extends it. A port of a range leads to the same port of the pod.
	RangesAnnotation = "rookery.io/publish-ranges"
)

// Is tells whether the Service's ports are published.
func Is(svc *corev1.Service) bool {
	class := svc.Spec.LoadBalancerClass
	return svc.Spec.Type == corev1.ServiceTypeLoadBalancer && class != nil && *class == Class
}

// Precedence orders Services that publish the same port: the older one has it.
func Precedence(a, b *corev1.Service) int {
	return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time),
		cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
}

// Of returns what a Service publishes: one for each of spec.ports, in their order; nil if it is not of the class.
// An error is in the user's words, and nothing of such a Service may be published: it may be meant for loopback only.
func Of(svc *corev1.Service) ([]Port, error) {
	if !Is(svc) {
		return nil, nil
	}
	addr, err := parseAddress(svc.Annotations)
	if err != nil {
		return nil, fmt.Errorf("annotation %s: %w", AddressAnnotation, err)
	}
	var ports []Port
	for _, p := range svc.Spec.Ports {
		port := One(p.Protocol, p.Port)
		port.Addr = addr
		ports = append(ports, port)
	}
	for _, text := range strings.Fields(strings.ReplaceAll(svc.Annotations[RangesAnnotation], ",", " ")) {
		if err := extend(ports, svc.Spec.Ports, text); err != nil {
			return nil, fmt.Errorf("annotation %s: %w", RangesAnnotation, err)
		}
	}
	return ports, nil
}

// Possible tells whether a port can be published at such an address. What comes to a link-local one of IPv6 is not routed.
func Possible(addr netip.Addr) bool {
	addr = addr.Unmap()
	return addr.Zone() == "" && !addr.IsMulticast() && (addr.Is4() || !addr.IsLinkLocalUnicast())
}

// parseAddress returns zero without the annotation. An empty one is an error: it was meant to restrict the ports.
func parseAddress(annotations map[string]string) (netip.Addr, error) {
	text, given := annotations[AddressAnnotation]
	if !given {
		return netip.Addr{}, nil
	}
	addr, err := netip.ParseAddr(text)
	if err != nil || !Possible(addr) {
		return netip.Addr{}, fmt.Errorf("%q is not an address such as 127.0.0.1 or 192.168.1.10", text)
	}
	return addr.Unmap(), nil
}

// extend makes a range of the port at which text begins.
func extend(ports []Port, specs []corev1.ServicePort, text string) error {
	numbers, protocol, _ := strings.Cut(text, "/")
	from, to, _ := strings.Cut(numbers, "-")
	first, err1 := strconv.ParseUint(from, 10, 16)
	last, err2 := strconv.ParseUint(to, 10, 16)
	if err1 != nil || err2 != nil || last <= first {
		return fmt.Errorf("%q is not a range such as 50000-60000/udp", text)
	}
	start := One(corev1.Protocol(strings.ToUpper(protocol)), int32(first))
	i := slices.IndexFunc(ports, func(p Port) bool { return p.Protocol == start.Protocol && p.First == start.First })
	if i < 0 {
		return fmt.Errorf("%q does not begin at a port of the Service: add %s to spec.ports", text, start)
	}
	if target := specs[i].TargetPort; target.StrVal != "" || target.IntVal != 0 && target.IntVal != specs[i].Port {
		return fmt.Errorf("%q leads to the same ports of the pod: remove the targetPort of %s", text, start)
	}
	ports[i].Last = uint16(last)
	for j, other := range ports {
		if both, clash := other.Overlap(ports[i]); clash && j != i {
			return fmt.Errorf("%q has %s, which the Service has already: shorten the range", text, both)
		}
	}
	return nil
}
