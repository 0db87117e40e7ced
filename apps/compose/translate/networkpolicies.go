package translate

import (
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/rundigitalplatform/rookery/api/podoptions"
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
// loopback address are open to the peers, and not to the pods of other networks.
func (t *translation) admitPublished(p *pod, mappings []mapping) {
	var open, loopback []networkingv1.NetworkPolicyPort
	for _, m := range mappings {
		port := networkingv1.NetworkPolicyPort{Protocol: &m.host.Protocol, Port: new(intstr.FromInt32(int32(m.target)))}
		if m.host.First != m.host.Last { // it leads to the same numbers
			port.EndPort = new(int32(m.host.Last))
		}
		if m.host.Addr.IsLoopback() {
			loopback = append(loopback, port)
		} else {
			open = append(open, port)
		}
	}
	t.admitPorts(p, "ports.", open, nil)
	t.admitPorts(p, "loopback-ports.", loopback, map[string]string{podoptions.PeersOnlyAnnotation: "true"})
}

func (t *translation) admitPorts(p *pod, prefix string, ports []networkingv1.NetworkPolicyPort, annotations map[string]string) {
	if len(ports) == 0 { // a rule without ports would admit all
		return
	}
	policy := &networkingv1.NetworkPolicy{ObjectMeta: t.metaFor(p, prefix+p.name), Spec: networkingv1.NetworkPolicySpec{
		PodSelector: metav1.LabelSelector{MatchLabels: p.selector()},
		PolicyTypes: []networkingv1.PolicyType{networkingv1.PolicyTypeIngress},
		Ingress:     []networkingv1.NetworkPolicyIngressRule{{Ports: ports}},
	}}
	policy.Annotations = annotations
	t.add(policy)
}
