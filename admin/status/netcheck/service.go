package netcheck

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/api/reach"
	"github.com/rundigitalplatform/rookery/network/services"
)

// Service is what this peer makes of a Service.
func (c *Checker) Service(namespace, name string) (adminapi.Service, error) {
	inf := c.cfg.Informers
	svc, err := inf.Core().V1().Services().Lister().Services(namespace).Get(name)
	if err != nil {
		return adminapi.Service{}, err
	}
	ofService := labels.SelectorFromSet(labels.Set{discoveryv1.LabelServiceName: name})
	of, err := inf.Discovery().V1().EndpointSlices().Lister().EndpointSlices(namespace).List(ofService)
	if err != nil {
		return adminapi.Service{}, err
	}
	out := adminapi.Service{Peer: c.cfg.Self, Addresses: addressesOf(svc)}
	ports, invalid := published.Of(svc)
	for i, port := range svc.Spec.Ports {
		text := fmt.Sprintf("%s %d/%s", port.Name, port.Port, port.Protocol)
		if port.NodePort != 0 {
			text += fmt.Sprintf(", on every peer %d", port.NodePort)
		}
		if ports != nil {
			text += fmt.Sprintf(", published on every peer as %s", ports[i])
		}
		out.Ports = append(out.Ports, text)
	}
	if svc.Annotations[podoptions.AllPortsAnnotation] == "true" {
		out.Ports = append(out.Ports, "every port and protocol at its cluster IPs")
	}
	used, nodes := false, reach.Nodes(of, c.cfg.Alive, c.cfg.Reached)
	for _, self := range c.cfg.Selves() {
		for _, e := range services.Explain(svc, of, c.cfg.Split, nodes, self) {
			if !nodes(e.Node) && c.cfg.Alive(e.Node) {
				e.LeftOut = "probes do not reach peer " + e.Node
			}
			used = used || e.LeftOut == ""
			out.Endpoints = append(out.Endpoints, adminapi.Endpoint{
				Port: e.Port, Address: e.At.String(), Peer: e.Node, Pod: e.Pod, LeftOut: e.LeftOut,
			})
		}
	}
	slices.SortFunc(out.Endpoints, func(a, b adminapi.Endpoint) int {
		return cmp.Or(cmp.Compare(a.Port, b.Port), cmp.Compare(a.Peer, b.Peer), cmp.Compare(a.Address, b.Address))
	})
	switch {
	case svc.Spec.Type == corev1.ServiceTypeExternalName:
		out.Notes = append(out.Notes, "It is only a name: DNS answers "+svc.Spec.ExternalName+".")
	case len(out.Endpoints) == 0 && len(svc.Spec.Selector) > 0:
		out.Notes = append(out.Notes,
			"No pod matches its selector "+labels.FormatLabels(svc.Spec.Selector)+" and has its ports: connections are refused.")
	case !used && ports != nil && slices.ContainsFunc(out.Endpoints, unready):
		for i, e := range out.Endpoints {
			if unready(e) {
				out.Endpoints[i].LeftOut = ""
			}
		}
		out.Notes = append(out.Notes, "No endpoint is ready: its published ports lead to them all the same, its cluster IP does not.")
	case !used:
		out.Notes = append(out.Notes, unanswered(svc, of, c.cfg.Alive, c.cfg.Selves()))
	}
	if published.Is(svc) {
		out.Notes = append(out.Notes, c.unpublished(svc, invalid)...)
	} else if svc.Spec.Type == corev1.ServiceTypeLoadBalancer && len(svc.Status.LoadBalancer.Ingress) == 0 {
		out.Notes = append(out.Notes, "It has no address on the LAN; `rookery describe service` may say why.")
	}
	return out, nil
}

func unready(e adminapi.Endpoint) bool { return e.LeftOut == services.NotReady }

// unpublished says which published ports do not lead to the Service on this peer.
func (c *Checker) unpublished(svc *corev1.Service, invalid error) (notes []string) {
	if invalid != nil {
		return []string{fmt.Sprintf("Nothing is published: %v.", invalid)}
	}
	if c.cfg.Unserved == nil {
		return nil
	}
	for _, u := range c.cfg.Unserved() {
		if u.Namespace == svc.Namespace && u.Service == svc.Name {
			notes = append(notes, fmt.Sprintf("On this peer %s stays with %s, which listens there.", u.Port, u.Program))
		}
	}
	return notes
}

// unanswered says what clients on this peer see of a Service none of whose endpoints are for them.
func unanswered(svc *corev1.Service, of []*discoveryv1.EndpointSlice, alive func(string) bool,
	selves []services.Self) string {
	everywhere := svc.DeepCopy()
	everywhere.Spec.InternalTrafficPolicy = nil
	for _, self := range selves {
		if slices.ContainsFunc(services.Explain(everywhere, of, nil, alive, self),
			func(c services.Candidate) bool { return c.LeftOut == "" }) {
			// As kube-proxy has it: it drops.
			return "No endpoint is on this peer, and internalTrafficPolicy is Local: " +
				"connections from here are not answered and time out."
		}
	}
	return "No endpoint can answer: connections are refused."
}

func addressesOf(svc *corev1.Service) (out []string) {
	for _, ip := range svc.Spec.ClusterIPs {
		if ip == corev1.ClusterIPNone {
			ip = "none: DNS names its endpoints"
		}
		out = append(out, ip)
	}
	for _, ip := range svc.Spec.ExternalIPs {
		out = append(out, ip+" (external)")
	}
	whose := " (load balancer)"
	if published.Is(svc) {
		whose = " (a peer)"
	}
	for _, in := range svc.Status.LoadBalancer.Ingress {
		out = append(out, cmp.Or(in.IP, in.Hostname)+whose)
	}
	return out
}
