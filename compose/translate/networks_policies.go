package translate

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/rundigitalplatform/rookery/podoptions"
)

// isolateNetworks adds a NetworkPolicy for each network. What one of a pod's policies allows is allowed, so a pod on
// two networks is reached from both, and one that is also on a network that is not internal reaches the world.
func (t *translation) isolateNetworks() {
	all := t.usedNetworks()
	anyInternal := slices.ContainsFunc(all, func(n network) bool { return n.internal && n.name != noNetwork })
	for _, n := range all {
		members := metav1.LabelSelector{MatchLabels: map[string]string{n.label(): "true"}}
		peers := []networkingv1.NetworkPolicyPeer{{PodSelector: &members}}
		if n.shareable() {
			t.namespace.Labels[n.label()] = "true"
			peers = append(peers, networkingv1.NetworkPolicyPeer{PodSelector: &members, NamespaceSelector: &members})
		}
		spec := networkingv1.NetworkPolicySpec{
			PodSelector: members, PolicyTypes: []networkingv1.PolicyType{networkingv1.PolicyTypeIngress},
			Ingress: []networkingv1.NetworkPolicyIngressRule{{From: peers}},
		}
		switch {
		case n.name == noNetwork:
			spec.Ingress = nil
		case n.internal:
			spec.Egress = []networkingv1.NetworkPolicyEgressRule{{To: peers}}
		case anyInternal:
			spec.Egress = []networkingv1.NetworkPolicyEgressRule{{}}
		}
		if n.internal || anyInternal {
			spec.PolicyTypes = append(spec.PolicyTypes, networkingv1.PolicyTypeEgress)
		}
		// The dot keeps these names apart from those of the workloads' policies.
		t.add(&networkingv1.NetworkPolicy{ObjectMeta: t.meta("network." + stableLabel(n.name)), Spec: spec})
	}
}

// admitPublished lets clients of any network through to the pod's published ports. Those that are published on a
// loopback address alone are open to the peers, and not to the pods of other networks.
func (t *translation) admitPublished(p *pod) {
	var open, loopback []types.ServicePortConfig
	for _, s := range p.services {
		for _, port := range s.Ports {
			if addr, err := netip.ParseAddr(strings.Trim(port.HostIP, "[]")); err == nil && addr.IsLoopback() {
				loopback = append(loopback, port)
			} else {
				open = append(open, port)
			}
		}
	}
	t.admitPorts(p, "ports.", open, nil)
	t.admitPorts(p, "loopback-ports.", loopback, map[string]string{podoptions.PeersOnlyAnnotation: "true"})
}

func (t *translation) admitPorts(p *pod, prefix string, ports []types.ServicePortConfig, annotations map[string]string) {
	ranges := targetRanges(ports)
	if len(ranges) == 0 { // a rule without ports would admit all
		return
	}
	policy := &networkingv1.NetworkPolicy{ObjectMeta: t.metaFor(p, prefix+p.name), Spec: networkingv1.NetworkPolicySpec{
		PodSelector: metav1.LabelSelector{MatchLabels: p.selector()},
		PolicyTypes: []networkingv1.PolicyType{networkingv1.PolicyTypeIngress},
		Ingress:     []networkingv1.NetworkPolicyIngressRule{{Ports: ranges}},
	}}
	policy.Annotations = annotations
	t.add(policy)
}

// targetRanges are the containers' ports, with neighbours joined: the loader makes an entry of each port of a range.
func targetRanges(ports []types.ServicePortConfig) (ranges []networkingv1.NetworkPolicyPort) {
	protocol := func(port types.ServicePortConfig) v1.Protocol {
		return v1.Protocol(strings.ToUpper(cmp.Or(port.Protocol, "tcp")))
	}
	ports = slices.SortedFunc(slices.Values(ports), func(a, b types.ServicePortConfig) int {
		return cmp.Or(cmp.Compare(protocol(a), protocol(b)), cmp.Compare(a.Target, b.Target))
	})
	var last int32
	for _, port := range ports {
		target, n := int32(port.Target), len(ranges)
		switch {
		case n == 0 || *ranges[n-1].Protocol != protocol(port) || target > last+1:
			ranges = append(ranges, networkingv1.NetworkPolicyPort{
				Protocol: new(protocol(port)), Port: new(intstr.FromInt32(target)),
			})
		case target > last:
			ranges[n-1].EndPort = &target
		}
		last = target
	}
	return ranges
}
