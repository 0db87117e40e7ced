package controller

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/published"
)

func TestPublishedPortsListTheLivingPeers(t *testing.T) {
	peer := func(name string, ready corev1.ConditionStatus, addresses ...string) *corev1.Node {
		n := &corev1.Node{}
		n.Name, n.Status.Conditions = name, []corev1.NodeCondition{{Type: corev1.NodeReady, Status: ready}}
		for _, a := range addresses {
			n.Status.Addresses = append(n.Status.Addresses, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: a})
		}
		return n
	}
	peers := []*corev1.Node{ // b has no Podman, and forwards all the same
		peer("c", "Unknown", "192.0.2.3"), peer("b", "False", "192.0.2.2"), peer("a", "True", "192.0.2.1", "fd00::1"),
	}
	for address, want := range map[string]string{
		"": "192.0.2.1 fd00::1 192.0.2.2", "::": "fd00::1", "192.0.2.9": "192.0.2.9", "127.0.0.1": "localhost", "nonsense": "",
	} {
		s := &corev1.Service{Spec: corev1.ServiceSpec{
			Type: corev1.ServiceTypeLoadBalancer, LoadBalancerClass: new(published.Class), Ports: []corev1.ServicePort{{Port: 80}},
			IPFamilies: []corev1.IPFamily{corev1.IPv4Protocol, corev1.IPv6Protocol},
		}}
		if address != "" {
			s.Annotations = map[string]string{published.AddressAnnotation: address}
		}
		var got []string
		for _, at := range publishedAt(s, peers) {
			got = append(got, at.IP+at.Hostname)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("at %q: got %v, want %s", address, got, want)
		}
		if address == "" {
			s.Annotations = map[string]string{published.PublicAnnotation: "b"}
			if all := publishedAt(s, peers); len(all) != 2 || all[0].IP != "fd00::1" || all[1].IP != "192.0.2.2" {
				t.Errorf("public only on b: got %v", all)
			}
		}
	}
}
