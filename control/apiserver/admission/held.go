package admission

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/api/sharing"
)

// maxFrontends bounds what one write adds. Each is a rule on every peer.
const maxFrontends = 1 << 16

// held is what others hold, as one namespace sees it. Its methods are pure.
type held struct {
	namespace string
	services  []corev1.Service // of all namespaces
	pods      []corev1.Pod     // of all namespaces; read only for a Service with externalIPs
	shared    map[string]bool  // the namespaces that share with this one, and itself
	networks  []netip.Prefix
	peers     []netip.AddrPort
	// administrator: who writes may use what the cluster itself holds, which kube-system stands for.
	administrator bool
	// allowed are the ports that the namespace may publish.
	allowed published.Allowance
}

// frontend is where clients connect to. Only one Service can have it.
type frontend struct {
	netip.AddrPort
	protocol corev1.Protocol
}

func parseAddrs(texts ...string) (all []netip.Addr) {
	for _, text := range texts {
		if a, err := netip.ParseAddr(text); err == nil { // else it is None or a name
			all = append(all, a.Unmap())
		}
	}
	return all
}

// assigned are the addresses that the cluster has given a Service.
func assigned(svc *corev1.Service) []netip.Addr {
	return append(parseAddrs(svc.Spec.ClusterIPs...), balanced(svc)...)
}

func balanced(svc *corev1.Service) (all []netip.Addr) {
	if published.Is(svc) {
		return nil // its status has the peers' addresses, which it does not hold
	}
	for _, at := range svc.Status.LoadBalancer.Ingress {
		all = append(all, parseAddrs(at.IP)...)
	}
	return all
}

// external are the addresses of a Service that others may have, too.
func external(svc *corev1.Service) []netip.Addr {
	return append(parseAddrs(svc.Spec.ExternalIPs...), balanced(svc)...)
}

// addedFrontends are those at external addresses that svc has and old has not; a few more than maxFrontends at most.
func addedFrontends(svc, old *corev1.Service) (added []frontend) {
	hadAddr, hadPort := map[netip.Addr]bool{}, map[frontend]bool{}
	for _, a := range external(old) {
		hadAddr[a] = true
	}
	for _, port := range old.Spec.Ports {
		hadPort[at(netip.Addr{}, port.Port, port.Protocol)] = true
	}
	newPorts := slices.DeleteFunc(slices.Clone(svc.Spec.Ports), func(port corev1.ServicePort) bool {
		return hadPort[at(netip.Addr{}, port.Port, port.Protocol)]
	})
	for _, a := range external(svc) {
		ports := svc.Spec.Ports
		if hadAddr[a] {
			ports = newPorts
		}
		for _, port := range ports {
			if added = append(added, at(a, port.Port, port.Protocol)); len(added) > maxFrontends {
				return added
			}
		}
	}
	return added
}

func at(a netip.Addr, port int32, protocol corev1.Protocol) frontend {
	return frontend{netip.AddrPortFrom(a, uint16(port)), protocol}
}

// refuseFrontends says why a Service that was old may not have these; nil: it may.
func (h held) refuseFrontends(added []frontend, old *corev1.Service) error {
	wanted, addrs := map[frontend]bool{}, map[netip.Addr]bool{}
	for _, f := range added {
		wanted[f], addrs[f.Addr()] = true, true
	}
	for _, own := range h.peers {
		if wanted[frontend{own, corev1.ProtocolTCP}] || wanted[frontend{own, corev1.ProtocolUDP}] {
			return fmt.Errorf("%s is reserved for traffic between peers: use another port", own)
		}
	}
	for i := range h.services {
		if f, ok := h.collision(&h.services[i], wanted, addrs); ok {
			return fmt.Errorf("%s/%s belongs to a Service of the namespace %s: use another port or another address",
				f.AddrPort, f.protocol, h.services[i].Namespace)
		}
	}
	for _, a := range external(old) { // who has an address may add free ports, unless it is a peer's
		addrs[a] = addrs[a] && h.isPeer(a)
	}
	return h.refuseAddresses(addrs)
}

// collision is a wanted frontend that a Service of another namespace has, as a node port too.
func (h held) collision(other *corev1.Service, wanted map[frontend]bool, addrs map[netip.Addr]bool) (frontend, bool) {
	if other.Namespace == h.namespace {
		return frontend{}, false
	}
	common := slices.DeleteFunc(append(assigned(other), external(other)...), func(a netip.Addr) bool { return !addrs[a] })
	for _, port := range other.Spec.Ports {
		for _, a := range common {
			if f := at(a, port.Port, port.Protocol); wanted[f] {
				return f, true
			}
		}
		for _, peer := range h.peers {
			if f := at(peer.Addr(), port.NodePort, port.Protocol); port.NodePort != 0 && wanted[f] {
				return f, true
			}
		}
	}
	return frontend{}, false
}

func (h held) isPeer(a netip.Addr) bool {
	return slices.ContainsFunc(h.peers, func(peer netip.AddrPort) bool { return peer.Addr() == a })
}

// refuseAddresses says why the namespace may not use those that are true; nil: it may.
func (h held) refuseAddresses(addrs map[netip.Addr]bool) error {
	holders := map[netip.Addr][]string{}
	for i := range h.services {
		for _, a := range assigned(&h.services[i]) {
			holders[a] = append(holders[a], h.services[i].Namespace)
		}
	}
	for i := range h.pods {
		for _, a := range podoptions.LANAddresses(h.pods[i].Annotations) {
			holders[a] = append(holders[a], h.pods[i].Namespace)
		}
	}
	for a, isNew := range addrs {
		ofCluster := h.isPeer(a) || slices.ContainsFunc(h.networks, func(n netip.Prefix) bool { return n.Contains(a) })
		switch of := holders[a]; {
		case !isNew || slices.ContainsFunc(of, func(ns string) bool { return h.shared[ns] }):
		case len(of) > 0:
			return fmt.Errorf("%s is the address of a Service or pod of the namespace %s: take it out of externalIPs; or %s",
				a, of[0], sharing.Cure(of[0], h.namespace))
		case h.administrator || h.shared[metav1.NamespaceSystem]:
		case ofCluster:
			return fmt.Errorf("%s is a peer's address or the site's, or in the network of pods or Services: "+
				"use the type LoadBalancer or NodePort; or %s", a, sharing.Cure(metav1.NamespaceSystem, h.namespace))
		default: // CVE-2020-8554
			return fmt.Errorf("with %s in externalIPs, the Service would receive what all pods send to that address: "+
				"use the type LoadBalancer or NodePort; or %s", a, sharing.Cure(metav1.NamespaceSystem, h.namespace))
		}
	}
	return nil
}

// onLAN tells whether a Service has a name in the LAN's zone, or is about to.
func onLAN(svc *corev1.Service) bool {
	return svc.Spec.Type == corev1.ServiceTypeLoadBalancer || svc.Spec.Type == corev1.ServiceTypeNodePort || len(svc.Spec.ExternalIPs) > 0
}

// lanHosts are the hosts by which an Ingress has the name of a Service in the zone, that name first.
func lanHosts(svc *corev1.Service, zone string) []string {
	return []string{svc.Name + "." + svc.Namespace + zone, "*." + svc.Namespace + zone}
}

// refuseHosts says why an Ingress may not have these hosts; nil: it may.
func (h held) refuseHosts(added []string, zone string) error {
	wanted := map[string]bool{}
	for _, host := range added {
		wanted[strings.ToLower(host)] = true
	}
	for i := range h.services {
		svc := &h.services[i]
		hosts := lanHosts(svc, zone)
		if onLAN(svc) && !h.shared[svc.Namespace] && slices.ContainsFunc(hosts, func(host string) bool { return wanted[host] }) {
			return fmt.Errorf("%s is the name of a Service of the namespace %s on the LAN: use another host; or %s",
				hosts[0], svc.Namespace, sharing.Cure(svc.Namespace, h.namespace))
		}
	}
	return nil
}
