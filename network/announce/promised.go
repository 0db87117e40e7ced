package announce

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/api/sitewire"
)

// maxPromised bounds the ports that one peer probes. The lowest count.
const maxPromised = 256

// promised returns the TCP ports at the watched IPv4 addresses behind which something is ready, sorted. An address
// that no Service has is the site's.
func (a *Announcer) promised(watched map[netip.Addr]string) (all []sitewire.Port) {
	services, _ := a.cfg.Services.Lister().List(labels.Everything()) // a cache has no errors
	slices.SortFunc(services, published.Precedence)
	for addr, holder := range watched {
		if !addr.Is4() {
			continue
		}
		servers := a.serversAt(addr, services)
		for _, s := range servers {
			all = append(all, sitewire.Port{Address: netip.AddrPortFrom(addr, s.Port), Server: s, Holder: holder})
		}
	}
	byAddress := func(a, b sitewire.Port) int { return a.Address.Compare(b.Address) }
	slices.SortStableFunc(all, byAddress)
	all = slices.CompactFunc(all, func(a, b sitewire.Port) bool { return byAddress(a, b) == 0 })
	return all[:min(len(all), maxPromised)]
}

// serversAt are in the order in which they get a port.
func (a *Announcer) serversAt(addr netip.Addr, services []*corev1.Service) (all []sitewire.Server) {
	var balanced, publishing []*corev1.Service
	for _, svc := range services {
		ports, _ := published.Of(svc) // with an error it has none
		if len(ports) > 0 && !ports[0].Addr.Is6() && ports[0].Everywhere() {
			publishing = append(publishing, svc)
		} else if svc.Spec.Type == corev1.ServiceTypeLoadBalancer && slices.Contains(a.addresses(svc), addr) {
			balanced = append(balanced, svc)
		}
	}
	if len(balanced) > 0 {
		return a.servers(balanced)
	}
	if all = a.servers(publishing); a.cfg.Listeners != nil {
		all = append(all, a.cfg.Listeners()...)
	}
	return all
}

// servers leaves out the Services that admit only some clients, and those without a ready pod, which is a problem already.
func (a *Announcer) servers(services []*corev1.Service) (all []sitewire.Server) {
	for _, svc := range services {
		if len(published.SourceRanges(svc)) > 0 {
			continue
		}
		peer := a.servingPeer(svc)
		for _, port := range svc.Spec.Ports {
			if peer != "" && published.One(port.Protocol, port.Port).Protocol == corev1.ProtocolTCP {
				all = append(all, sitewire.Server{Namespace: svc.Namespace, Name: svc.Name, Port: uint16(port.Port), Peer: peer})
			}
		}
	}
	return all
}

// servingPeer is the first by name that has a ready pod of a Service; "": none has.
func (a *Announcer) servingPeer(svc *corev1.Service) (first string) {
	own := labels.SelectorFromSet(labels.Set{discoveryv1.LabelServiceName: svc.Name})
	all, _ := a.cfg.Slices.Lister().EndpointSlices(svc.Namespace).List(own) // a cache has no errors
	for _, slice := range all {
		for _, e := range slice.Endpoints {
			ready := ptr.Deref(e.Conditions.Serving, true) && !ptr.Deref(e.Conditions.Terminating, false)
			if ready && e.NodeName != nil && (first == "" || *e.NodeName < first) {
				first = *e.NodeName
			}
		}
	}
	return first
}
