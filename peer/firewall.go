package peer

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/control/apiserver/admission"
	"github.com/rundigitalplatform/rookery/dnsserver"
	"github.com/rundigitalplatform/rookery/network/ingress"
)

// ForClients are the ports at which others than peers reach this machine itself, as "80/tcp". ingress are those of
// Ingresses, 0 for none. lan is nil if the LAN is answered no names. Among the node ports Gateways with an address of
// their own are served, and health checks.
func (p Ports) ForClients(lan *dnsserver.LAN, ingress ...uint16) (all []string) {
	for _, port := range append(ingress, p.Kubelet) {
		if port != 0 {
			all = append(all, fmt.Sprintf("%d/tcp", port))
		}
	}
	if p.Node.First != 0 {
		all = append(all, fmt.Sprintf("%d-%d/tcp", p.Node.First, p.Node.Last))
	}
	if lan == nil {
		return all
	}
	if lan.Listen == nil {
		return append(all, "53/tcp", "53/udp")
	}
	for _, at := range lan.Listen() {
		if tcp := fmt.Sprintf("%d/tcp", at.Port()); !at.Addr().IsLoopback() && !slices.Contains(all, tcp) {
			all = append(all, tcp, fmt.Sprintf("%d/udp", at.Port()))
		}
	}
	return all
}

// openPorts are all that a firewall has to let in.
func (c Config) openPorts(backend string) []string {
	var lan *dnsserver.LAN
	if c.LANNames {
		lan = &c.DNS.LAN
	}
	return append(c.Ports.Between(backend), c.Ports.ForClients(lan, c.Ingress.HTTP, c.Ingress.HTTPS)...)
}

// withPorts tells admission which ports no Service may publish, and how to ask who has a host. The ports are the same
// on all peers as a rule; where they are not, a peer keeps its own all the same.
func (c Config) withPorts(site admission.Site) admission.Site {
	ports := func(protocol corev1.Protocol, numbers ...uint16) (all []published.Port) {
		for _, number := range numbers {
			if number != 0 {
				all = append(all, published.One(protocol, int32(number)))
			}
		}
		return all
	}
	const tcp, udp = corev1.ProtocolTCP, corev1.ProtocolUDP
	site.Own = map[string][]published.Port{
		"port": ports(tcp, c.Ports.API), "gossip-port": append(ports(tcp, c.Ports.Gossip), ports(udp, c.Ports.Gossip)...),
		"wireguard-port": ports(udp, c.Ports.WireGuard), "kubelet-port": ports(tcp, c.Ports.Kubelet),
	}
	site.Ingress, site.IngressController = ports(tcp, c.Ingress.HTTP, c.Ingress.HTTPS), ingress.ControllerName
	site.IngressAnnotation, site.TakenHosts = ingress.PortsAnnotation, ingress.TakenHosts
	return site
}

// ofNode is the port that the Node names: that of a kubelet, or else the peer port, which peers ask.
func (p Ports) ofNode() int32 { return int32(cmp.Or(p.Kubelet, p.API)) }
