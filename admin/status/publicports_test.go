package status

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestPortsThatAreStillPublic(t *testing.T) {
	const service = `{metadata: {namespace: shop, name: db, annotations: {%s}}, spec: {type: LoadBalancer,
  loadBalancerClass: rookery/peers, ipFamilies: [IPv4], ports: [{port: 5432}]}}`
	for _, c := range []struct {
		address, annotations string
		reported             bool
	}{
		{"203.0.113.1", "", true},
		{"100.64.0.1", "", false},
		{"2001:db8::1", "", false},
		{"203.0.113.1", "rookery.io/publish-public: server", false},
		{"203.0.113.1", "rookery.io/publish-address: 127.0.0.1", false},
	} {
		addresses := []netip.Addr{netip.MustParseAddr("192.168.1.5"), netip.MustParseAddr(c.address)}
		all := PublicPorts("server", addresses, []*corev1.Service{parse[corev1.Service](service, c.annotations)})
		if (len(all) > 0) != c.reported || c.reported && !strings.Contains(all[0].What, "shop/db is open to the Internet") {
			t.Errorf("%+v: got %+v", c, all)
		}
	}
}

// loadBalancerSourceRanges do not apply to node ports.
func TestNodePortsThatAreStillPublic(t *testing.T) {
	const service = `{metadata: {namespace: shop, name: db, annotations: {%s}}, spec: {type: LoadBalancer,
  loadBalancerSourceRanges: [10.0.0.0/8], ipFamilies: [IPv4], ports: [{port: 5432, nodePort: 30432}]}}`
	for annotations, want := range map[string]int{"": 1, `rookery.io/publish-public: ""`: 0} {
		services := []*corev1.Service{parse[corev1.Service](service, annotations)}
		if all := PublicPorts("server", []netip.Addr{netip.MustParseAddr("203.0.113.1")}, services); len(all) != want {
			t.Errorf("with the annotations {%s}: got %+v", annotations, all)
		}
	}
}

func TestAnEmptyListOfSourcesIsReported(t *testing.T) {
	const service = `{metadata: {annotations: {service.beta.kubernetes.io/load-balancer-source-ranges: "%s"}},
  spec: {type: LoadBalancer, loadBalancerClass: rookery/peers}}`
	for ranges, want := range map[string]bool{"": true, "10.0.0.0/8": false} {
		o := Objects{Services: []*corev1.Service{parse[corev1.Service](service, ranges)}}
		if all := (comparison{Objects: o}).services(nil); strings.Contains(fmt.Sprint(all), "admits no client") != want {
			t.Errorf("with %q: got %+v", ranges, all)
		}
	}
}

func TestHostPortsThatAreStillPublic(t *testing.T) {
	const pod = `{metadata: {annotations: {%s}}, spec: {containers: [{ports: [{hostPort: 80}]}]}, status: {podIPs: [{ip: 10.42.0.5}]}}`
	if HasUnchosenHostPorts(parse[corev1.Pod](pod, `rookery.io/publish-public: ""`)) || !HasUnchosenHostPorts(parse[corev1.Pod](pod, "")) {
		t.Error("exactly a pod without the annotation has not chosen")
	}
	for address, want := range map[string]int{"203.0.113.1": 1, "192.168.1.5": 0, "2001:db8::1": 0} {
		all := PublicHostPorts("server", []netip.Addr{netip.MustParseAddr(address)}, []*corev1.Pod{parse[corev1.Pod](pod, "")})
		if len(all) != want {
			t.Errorf("at %s: got %+v", address, all)
		}
	}
}
