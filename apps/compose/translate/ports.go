package translate

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/rundigitalplatform/rookery/api/published"
)

const (
	// longestList is the most consecutive ports that a Service lists one by one; more become a range.
	longestList = 16
	// maxServicePorts bounds the ports of one Service: each is a chain of rules on every peer.
	maxServicePorts = 1000
)

// ports publishes the `ports` of each pod on every peer, by one Service for each host_ip, and returns them.
func (t *translation) ports() (all []mapping) {
	for _, s := range t.services() {
		switch {
		case len(s.Ports) == 0:
		case s.pod.template.Spec.HostNetwork:
			t.warn(s.key("ports"), "has no effect with network_mode: host, as in Docker: the service listens on its "+
				"machine only; remove network_mode to have the ports answer on every peer")
		case s.pod.services[0].NetworkMode == "none":
			t.warn(s.key("ports"), "has no effect with network_mode: none, as in Docker: remove one of the two")
		case t.onlyOnLANs(s.pod.services[0].ServiceConfig):
			t.note(s.key("ports"), "has no effect on a macvlan or ipvlan network, as in Docker: all ports answer at the service's address")
		case allInternal(t.networksOf(s.pod.services[0].ServiceConfig)):
			t.warn(s.key("ports"), "has no effect on internal networks alone, as in Docker: add a network that is "+
				"not internal, or remove the ports")
		default:
			all = append(all, t.mappingsOf(s)...)
		}
	}
	all = t.choosePorts(slices.DeleteFunc(all, func(m mapping) bool { return !t.checkAddress(m) }))
	slices.SortStableFunc(all, compareMappings)
	for i, m := range all {
		t.checkProject(m, all[:i])
		t.checkPeers(m)
	}
	for _, p := range t.pods {
		own := slices.DeleteFunc(slices.Clone(all), func(m mapping) bool { return m.service.pod != p })
		t.publish(p, own, t.publicPeers(own))
		t.admitPublished(p, own)
	}
	return all
}

// mappingsOf reads the service's ports, and refuses those that cannot be read.
func (t *translation) mappingsOf(s *service) []mapping {
	all, errs := parseMappings(s.Ports)
	for _, err := range errs {
		t.refuse(s.key("ports"), "%v", err)
	}
	for i := range all {
		all[i].service = s
	}
	if len(all) > maxServicePorts {
		t.refuse(s.key("ports"), "%d ports are too many, %d can be: a range counts as one if it has the same "+
			"numbers outside and in the container, as 50000-60000:50000-60000", len(all), maxServicePorts)
		return nil
	}
	return all
}

// publish adds the Services of a pod's mappings. Without public peers (nil), admission chooses them.
func (t *translation) publish(p *pod, mappings []mapping, public []string) {
	byAddress := map[netip.Addr]*v1.Service{}
	for _, m := range mappings {
		svc := byAddress[m.host.Addr]
		if svc == nil {
			svc = t.publishedService(p, m.host.Addr)
			if public != nil {
				svc.Annotations[published.PublicAnnotation] = strings.Join(public, ",")
			}
			byAddress[m.host.Addr] = svc
			t.add(svc)
		}
		protocol := strings.ToLower(string(m.host.Protocol))
		port := v1.ServicePort{
			Name: fmt.Sprintf("%s-%d", protocol, m.host.First), Protocol: m.host.Protocol,
			Port: int32(m.host.First), TargetPort: intstr.FromInt32(int32(m.target)),
		}
		if m.appProtocol != "" {
			port.AppProtocol = new(m.appProtocol)
		}
		svc.Spec.Ports = append(svc.Spec.Ports, port)
		if m.host.First != m.host.Last {
			ranges := svc.Annotations[published.RangesAnnotation] + "," + m.host.Numbers() + "/" + protocol
			svc.Annotations[published.RangesAnnotation] = strings.TrimPrefix(ranges, ",")
		}
		if m.local { // a client keeps its address where it reaches a pod without a second hop
			svc.Spec.TrafficDistribution = new(v1.ServiceTrafficDistributionPreferSameNode)
		}
	}
}

func (t *translation) publishedService(p *pod, addr netip.Addr) *v1.Service {
	suffix, annotations := "ports", map[string]string{}
	if addr.IsValid() {
		suffix, annotations[published.AddressAnnotation] = "ports-"+hashOf(addr.String()), addr.String()
	}
	svc := &v1.Service{ObjectMeta: t.metaFor(p, t.serviceName(p, suffix)), Spec: v1.ServiceSpec{
		Type: v1.ServiceTypeLoadBalancer, LoadBalancerClass: new(published.Class), AllocateLoadBalancerNodePorts: new(false),
		Selector: p.selector(), IPFamilyPolicy: new(v1.IPFamilyPolicyPreferDualStack),
	}}
	svc.Annotations = annotations
	return svc
}

// serviceName names a further Service of a pod. Those with the names of workloads are the networks'.
func (t *translation) serviceName(p *pod, suffix string) string {
	name := suffixed(p.name, suffix)
	if slices.ContainsFunc(t.pods, func(other *pod) bool { return other.name == name }) {
		return suffixed(p.name, suffix+"-"+hashOf(p.name, suffix))
	}
	return name
}

func compareMappings(a, b mapping) int {
	return cmp.Or(a.host.Addr.Compare(b.host.Addr), cmp.Compare(a.host.Protocol, b.host.Protocol),
		cmp.Compare(a.host.First, b.host.First), cmp.Compare(a.target, b.target))
}
