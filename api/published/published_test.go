package published

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

func TestOf(t *testing.T) {
	for _, c := range []struct{ address, ranges, want string }{
		{"none", "", "[80/tcp 5000/udp 6000/udp]"},
		{"::1", "5000-5999/udp, 6000-65535/UDP", "[[::1]:80/tcp [::1]:5000-5999/udp [::1]:6000-65535/udp]"},
		{"::ffff:127.0.0.1", "", "[127.0.0.1:80/tcp"},
		{"localhost", "", "is not an address"},
		{"", "", "is not an address"},
		{"fe80::1", "", "is not an address"},
		{"none", "5000-6000/udp", "has 6000/udp, which the Service has already"},
		{"none", "5000-5100", "add 5000/tcp to spec.ports"},
		{"none", "80-90/tcp", "remove the targetPort"},
		{"none", "5000-70000/udp", "is not a range"},
		{"none", "5000/udp", "is not a range"},
	} {
		svc := &corev1.Service{Spec: corev1.ServiceSpec{
			Type: corev1.ServiceTypeLoadBalancer, LoadBalancerClass: new(Class), Ports: []corev1.ServicePort{
				{Port: 80, TargetPort: intstr.FromInt32(8080)},
				{Port: 5000, Protocol: "UDP", TargetPort: intstr.FromInt32(5000)}, {Port: 6000, Protocol: "UDP"},
			},
		}}
		svc.Annotations = map[string]string{AddressAnnotation: c.address, RangesAnnotation: c.ranges}
		if c.address == "none" {
			delete(svc.Annotations, AddressAnnotation)
		}
		ports, err := Of(svc)
		if got := fmt.Sprint(ports, err); !strings.Contains(got, c.want) || err != nil && ports != nil {
			t.Errorf("%+v: got %s", c, got)
		}
		svc.Spec.LoadBalancerClass = nil
		if ports, err := Of(svc); ports != nil || err != nil {
			t.Errorf("%+v without the class: got %v, %v", c, ports, err)
		}
	}
}

func TestOverlap(t *testing.T) {
	port := func(addr string, first, last uint16) Port {
		a, _ := netip.ParseAddr(addr)
		return Port{a, corev1.ProtocolTCP, first, last}
	}
	for _, c := range []struct {
		a, b Port
		want string
	}{
		{port("", 80, 90), port("", 90, 99), "90/tcp"},
		{port("", 80, 89), port("", 90, 99), ""},
		{port("", 53, 53), One(corev1.ProtocolUDP, 53), ""},
		{port("", 80, 80), port("::1", 80, 80), "[::1]:80/tcp"},
		{port("", 80, 80), port("0.0.0.0", 80, 80), "0.0.0.0:80/tcp"},
		{port("0.0.0.0", 80, 80), port("127.0.0.1", 80, 80), "127.0.0.1:80/tcp"},
		{port("0.0.0.0", 80, 80), port("::", 80, 80), ""},
		{port("192.0.2.1", 80, 80), port("127.0.0.1", 80, 80), ""},
	} {
		for _, pair := range [][2]Port{{c.a, c.b}, {c.b, c.a}} {
			if both, ok := pair[0].Overlap(pair[1]); ok != (c.want != "") || ok && both.String() != c.want {
				t.Errorf("%v: got %s, %v; want %q", pair, both, ok, c.want)
			}
		}
	}
}
