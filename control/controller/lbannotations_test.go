package controller

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/record"
)

// annotated is a Service of both families with the addresses that it has, and annotations as KEY=VALUE.
func annotated(has string, annotations ...string) *corev1.Service {
	s := &corev1.Service{}
	s.Spec.Type, s.Spec.IPFamilies = corev1.ServiceTypeLoadBalancer, []corev1.IPFamily{corev1.IPv4Protocol, corev1.IPv6Protocol}
	for _, ip := range strings.Fields(has) {
		s.Status.LoadBalancer.Ingress = append(s.Status.LoadBalancer.Ingress, corev1.LoadBalancerIngress{IP: ip})
	}
	s.Annotations = map[string]string{}
	for _, a := range annotations {
		key, value, _ := strings.Cut(a, "=")
		if s.Annotations[key] = value; key == "spec" {
			s.Spec.LoadBalancerIP = value
		}
	}
	return s
}

func TestAddressesByAnnotation(t *testing.T) {
	pool := []AddressRange{must(t, "192.0.2.1-192.0.2.9"), must(t, "fd00::1-fd00::9")}
	const metal = "metallb.io/loadBalancerIPs="
	for _, c := range []struct {
		name     string
		services []*corev1.Service
		want     []string // the beginning of addresses and refusal
	}{
		{"MetalLB's", []*corev1.Service{annotated("", metal+"192.0.2.5")}, []string{"[192.0.2.5 fd00::1]"}},
		{"of both families", []*corev1.Service{annotated("", "metallb.universe.tf/loadBalancerIPs=fd00::7, 192.0.2.5")}, []string{"[192.0.2.5 fd00::7]"}},
		{"Calico's", []*corev1.Service{annotated("", `projectcalico.org/loadBalancerIPs=["192.0.2.5"]`)}, []string{"[192.0.2.5 fd00::1]"}},
		{"the field comes first", []*corev1.Service{annotated("", metal+"192.0.2.5", "spec=192.0.2.6")}, []string{"[192.0.2.6 fd00::1]"}},
		{"shared with the field", []*corev1.Service{annotated("", metal+"192.0.2.5,fd00::5"), annotated("", "spec=192.0.2.5")}, []string{"[192.0.2.5 fd00::5]", "[192.0.2.5 fd00::1]"}},
		{"outside the pool", []*corev1.Service{annotated("", metal+"198.51.100.1")}, []string{"[]loadBalancerIP 198.51.100.1 is not among"}},
		{"with a prefix length", []*corev1.Service{annotated("", "spec=192.0.2.5/24")}, []string{"[]loadBalancerIP 192.0.2.5/24 is not an IP address"}},
		{"two of a family", []*corev1.Service{annotated("", metal+"192.0.2.1,192.0.2.2")}, []string{"[]loadBalancerIP"}},
		{"it moves to what it asks for", []*corev1.Service{annotated("192.0.2.1 fd00::1", metal+"192.0.2.5")}, []string{"[192.0.2.5 fd00::1]"}},
		{"it keeps its own for one outside the pool", []*corev1.Service{annotated(""), annotated("192.0.2.1 fd00::1", metal+"198.51.100.1")},
			[]string{"[192.0.2.2 fd00::2]", "[192.0.2.1 fd00::1]the annotation metallb.io/loadBalancerIPs is ignored"}},
		{"and for another's, down a chain", []*corev1.Service{annotated("192.0.2.1"), annotated("192.0.2.2", metal+"192.0.2.1"), annotated("192.0.2.3", metal+"192.0.2.2")},
			[]string{"[192.0.2.1 ", "[192.0.2.2 ", "[192.0.2.3 "}},
	} {
		for i, s := range c.services {
			s.Name = fmt.Sprint("s", i)
		}
		got := keepServed(c.services, func(all []*corev1.Service) map[*corev1.Service]grant { return assign(all, pool) })
		for i, s := range c.services {
			if text := fmt.Sprint(got[s].addrs) + got[s].refusal; !strings.HasPrefix(text, c.want[i]) || len(got) != len(c.services) {
				t.Errorf("%s: %s has %s, want %s", c.name, s.Name, text, c.want[i])
			}
		}
	}
}

func TestIgnoredAnnotations(t *testing.T) {
	for annotations, want := range map[string]string{
		"metallb.io/loadBalancerIPs=192.0.2.1 metallb.io/allow-shared-ip=dns metallb.io/address-pool=lan": "",
		"metallb.io/ip-allocated-from-pool=lan service.beta.kubernetes.io/aws-load-balancer-type=nlb":     "",
		"metallb.universe.tf/allow-shared-ip=dns":                                                         "allow-shared-ip (Services share",
		"metallb.io/address-pool=lan":                                                                     "address-pool (there is one pool",
		"metallb.io/loadBalancerIPs=192.0.2.1 spec=192.0.2.2":                                             `asks for "192.0.2.2" elsewhere`,
		"metallb.io/loadbalancerips=192.0.2.1":                                                            "metallb.io/loadbalancerips",
		"kube-vip.io/loadbalancerIPs=0.0.0.0":                                                             "not by DHCP",
	} {
		events := record.NewFakeRecorder(9)
		b, all := balancer{events: events}, []*corev1.Service{annotated("", strings.Fields(annotations)...)}
		b.tellIgnored(all)
		b.tellIgnored(all)
		if n := len(events.Events); n != min(len(want), 1) || n == 1 && !strings.Contains(<-events.Events, want) {
			t.Errorf("%s: %d events, %q; want %q once", annotations, n, ignoredAnnotations(all[0]), want)
		}
	}
}
