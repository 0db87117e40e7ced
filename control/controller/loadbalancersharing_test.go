package controller

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestAssignShared(t *testing.T) {
	const one, two = "192.0.2.1", "192.0.2.2"
	age := int32(0)
	lb := func(namespace, has, wants string) *corev1.Service {
		age++
		s := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: fmt.Sprint(age), CreationTimestamp: metav1.Unix(int64(age), 0)}}
		s.Spec = corev1.ServiceSpec{Type: corev1.ServiceTypeLoadBalancer, LoadBalancerIP: wants,
			IPFamilies: []corev1.IPFamily{corev1.IPv4Protocol}, Ports: []corev1.ServicePort{{Port: age}}}
		if has != "" {
			s.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: has}}
		}
		return s
	}
	external := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "a"}, Spec: corev1.ServiceSpec{ExternalIPs: []string{one}}}
	shares := func(holder, other string) bool { return holder == other || holder == "a" && other == "friend" }
	const refused = "annotate namespace a"
	for name, tt := range map[string]struct {
		services []*corev1.Service
		want     []string
	}{
		"one namespace":             {[]*corev1.Service{lb("a", one, one), lb("a", "", one)}, []string{one, one}},
		"an older one of another":   {[]*corev1.Service{lb("b", "", one), lb("a", one, one)}, []string{refused, one}},
		"two at once":               {[]*corev1.Service{lb("a", "", one), lb("b", "", one)}, []string{one, refused}},
		"allowed":                   {[]*corev1.Service{lb("a", one, one), lb("friend", "", one)}, []string{one, one}},
		"shared before":             {[]*corev1.Service{lb("a", one, one), lb("b", one, one)}, []string{one, one}},
		"externalIPs hold it":       {[]*corev1.Service{lb("b", "", one), external}, []string{refused}},
		"who takes any passes by":   {[]*corev1.Service{lb("b", "", ""), external}, []string{two}},
		"externalIPs that are late": {[]*corev1.Service{lb("b", one, ""), external}, []string{one}},
	} {
		grants := assignShared(tt.services, []AddressRange{must(t, one+"-"+two)}, shares)
		for i, want := range tt.want {
			g := grants[tt.services[i]]
			if want == refused && (g.addrs != nil || !strings.Contains(g.refusal, want)) || want != refused && fmt.Sprint(g.addrs) != "["+want+"]" {
				t.Errorf("%s: Service %d gets %+v, want %s", name, i, g, want)
			}
		}
	}
}

func TestPeersAddressesAreNotGivenOut(t *testing.T) {
	pool := []AddressRange{{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.4")}}
	at := func(address string) *corev1.Node {
		return &corev1.Node{Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Address: "name"}, {Address: address}}}}
	}
	if got := fmt.Sprint(withoutPeers(pool, []*corev1.Node{at("192.0.2.1"), at("192.0.2.3")})); got != "[{192.0.2.2 192.0.2.2} {192.0.2.4 192.0.2.4}]" {
		t.Errorf("beside two peers the pool is %s", got)
	}
	if got := withoutPeers(pool, []*corev1.Node{at("192.0.2.1")}); len(got) != 1 || got[0] != pool[0] {
		t.Errorf("beside one peer the pool is %s", got)
	}
}

func TestAPodsAddressOnTheLANIsNotGivenOut(t *testing.T) {
	pool := []AddressRange{{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.3")}}
	pods := []*corev1.Pod{{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{
		"rookery.io/options": `{"lans": [{"addresses": ["192.0.2.1/24"]}, {"addresses": ["192.0.2.2/24"]}]}`,
	}}}}
	first := &corev1.Service{}
	first.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: "192.0.2.2"}}
	if got := fmt.Sprint(withoutPods(pool, pods, []*corev1.Service{first})); got != "[{192.0.2.2 192.0.2.3}]" {
		t.Errorf("the pool is %s", got)
	}
}
