package network_test

import (
	"net"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/rundigitalplatform/rookery/api/published"
)

// publishing is [lab.hello] with its ports, 80 by TCP and 53 by UDP, published.
func (l *lab) publishing(annotations map[string]string, pods ...*pod) ([]*corev1.Service, []*discoveryv1.EndpointSlice) {
	services, slices := l.hello(pods...)
	svc := services[0]
	svc.Annotations = annotations
	svc.Spec.Type, svc.Spec.LoadBalancerClass = corev1.ServiceTypeLoadBalancer, new(published.Class)
	for i := range svc.Spec.Ports {
		svc.Spec.Ports[i].NodePort = 0
	}
	return services, slices
}

func TestPublishedPorts(t *testing.T) {
	for _, way := range few(1, "vxlan 46", "wireguard 64", "direct 4") {
		backend, families, _ := strings.Cut(way, " ")
		t.Run(way, func(t *testing.T) {
			l := newLabOf(t, 3, backend, families)
			l.hosts[0].up()
			l.hosts[1].up()
			l.peers()
			a, b := l.hosts[0].pod("a"), l.hosts[1].pod("b")
			services, _ := l.hello()
			for _, ip := range services[0].Spec.ClusterIPs {
				t.Run(ip, func(t *testing.T) { publishedPorts(t, l, ip, a, b) })
			}
			t.Run("a restart writes nothing", func(t *testing.T) {
				h1, outside := l.hosts[0], l.hosts[2]
				services, all := l.publishing(nil, b)
				ip := services[0].Spec.ClusterIP
				l.put(services, all)
				for _, ip := range services[0].Spec.ClusterIPs {
					eventually(t, patience, func() string { return want(outside.dial("tcp", on(h1.at(ip), 80), 1), "b") })
				}
				chain := func() string {
					return h1.run("nft", "-a", "list", "chain", byFamily(ip)("ip", "ip6"), "rookery", "published")
				}
				before := chain()
				h1.kill()
				h1.up(request{Services: services, Slices: all})
				l.peers()
				l.put(l.publishing(nil, a))
				eventually(t, patience, func() string { return want(outside.dial("tcp", on(h1.at(ip), 80), 1), "a") })
				if after := chain(); after != before {
					t.Errorf("before:\n%s\nafter:\n%s", before, after)
				}
			})
			t.Run("a program keeps its port", func(t *testing.T) { programKeepsItsPort(t, l, a) })
			t.Run("nothing is left", func(t *testing.T) {
				l.put(l.hello(a))
				left := l.hosts[0].run("sh", "-c", "ip link; ip rule; ip -6 rule; ip route show table all")
				if strings.Contains(left, "rookery-pub") || strings.Contains(left, "fwmark") || strings.Contains(left, "throw") {
					t.Error(left)
				}
				eventually(t, patience, func() string {
					if rules := l.hosts[0].run("nft", "list", "ruleset"); strings.Contains(rules, "published") {
						return rules
					}
					return ""
				})
			})
		})
	}
}

// publishedPorts looks at the addresses of ip's family. a is on the first host, and b on the second.
func publishedPorts(t *testing.T, l *lab, ip string, a, b *pod) {
	h1, h2, outside := l.hosts[0], l.hosts[1], l.hosts[2]
	localhost := byFamily(ip)("127.0.0.1", "::1")
	answers := func(from *machine, network, at string, port int, name string, extra ...string) {
		t.Helper()
		eventually(t, patience, func() string { return want(from.dial(network, on(at, port), 1, extra...), name) })
	}
	l.put(l.publishing(nil, a))
	answers(h1, "tcp", localhost, 80, "a")
	answers(h2, "tcp", localhost, 80, "a")
	for network, port := range map[string]int{"tcp": 80, "udp": 53} {
		only(t, outside.dial(network, on(h1.at(ip), port), 2), "a "+outside.at(ip))
		tunnelled := func() map[string]int { return outside.dial(network, on(h2.at(ip), port), 2) }
		soon(t, "through another peer", tunnelled, "a "+outside.at(ip))
		only(t, h1.dial(network, on(localhost, port), 2), "a "+h1.own(ip))
		only(t, h2.dial(network, on(localhost, port), 2), "a "+h2.own(ip))
		only(t, h2.dial(network, on(h2.at(ip), port), 2), "a "+h2.own(ip))
		only(t, a.dial(network, on(h1.at(ip), port), 2), "a "+h1.own(ip))
		only(t, b.dial(network, on(h2.at(ip), port), 2), "a "+b.at(ip))
	}
	only(t, h1.dial("udp", on("127.0.0.53", 53), 1), refused) // the stub resolver's

	t.Run("a UDP flow follows its pod", func(t *testing.T) {
		flow := "NETT_FROM=" + on(outside.at(ip), 40000)
		l.put(l.publishing(nil))
		answers(outside, "udp", h1.at(ip), 53, "error:", flow)
		only(t, outside.dial("tcp", on(h1.at(ip), 80), 1), refused)
		only(t, h1.dial("tcp", on(localhost, 80), 1), refused)
		for name, p := range map[string]*pod{"a": a, "b": b} {
			l.put(l.publishing(nil, p))
			answers(outside, "udp", h1.at(ip), 53, name, flow)
		}
	})
	t.Run("a pod that is not ready is the last resort", func(t *testing.T) {
		unready := func(pods ...*pod) {
			services, all := l.publishing(nil, pods...)
			for _, slice := range all {
				slice.Endpoints[0].Conditions = discoveryv1.EndpointConditions{Ready: new(false)}
			}
			l.put(services, all)
		}
		unready(a, b)
		eventually(t, patience, func() string { return want(outside.dial("tcp", on(h1.at(ip), 80), enough), "b") })
		unready(a)
		answers(outside, "tcp", h1.at(ip), 80, "a")
	})
	t.Run("loopback only", func(t *testing.T) {
		l.put(l.publishing(map[string]string{published.AddressAnnotation: localhost}, b))
		answers(h1, "tcp", localhost, 80, "b")
		only(t, outside.dial("tcp", on(h1.at(ip), 80), 1), refused)
		only(t, h1.dial("tcp", on(h1.at(ip), 80), 1), refused)
	})
	t.Run("a range", func(t *testing.T) {
		services, all := l.publishing(map[string]string{published.RangesAnnotation: "8000-18000/udp"}, a)
		services[0].Spec.Ports[1].Port = 8000
		l.put(services, all)
		answers(outside, "udp", h2.at(ip), 8080, "a")
		answers(h2, "udp", localhost, 8080, "a")
	})
	t.Run("source ranges", func(t *testing.T) {
		services, all := l.publishing(nil, a)
		services[0].Spec.LoadBalancerSourceRanges = []string{h2.at(ip) + byFamily(ip)("/32", "/128")}
		l.put(services, all)
		answers(outside, "tcp", h1.at(ip), 80, "error:", briefly)
		answers(h2, "tcp", h1.at(ip), 80, "a")

		const annotation = corev1.AnnotationLoadBalancerSourceRangesKey
		l.put(l.publishing(map[string]string{annotation: ""}, a))
		answers(h2, "tcp", h1.at(ip), 80, "error:", briefly)
		l.put(l.publishing(map[string]string{annotation: outside.at(ip) + byFamily(ip)("/32", "/128")}, a))
		answers(outside, "tcp", h1.at(ip), 80, "a")
	})
}

// programKeepsItsPort starts a program at a port that is published already.
func programKeepsItsPort(t *testing.T, l *lab, a *pod) {
	h1, h2, outside := l.hosts[0], l.hosts[1], l.hosts[2]
	services, all := l.publishing(nil, a)
	ip := services[0].Spec.ClusterIP
	l.put(services, all)
	eventually(t, patience, func() string { return want(outside.dial("tcp", on(h2.at(ip), 80), 1), "a") })
	var listener net.Listener
	if err := within("/run/netns/"+h2.ns, func() (err error) {
		listener, err = net.Listen("tcp", net.JoinHostPort(h2.at(ip), "80"))
		return err
	}); err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go greet(listener, "program")
	eventually(t, patience, func() string { return want(outside.dial("tcp", on(h2.at(ip), 80), 1), "program") })
	only(t, h2.dial("tcp", on(byFamily(ip)("127.0.0.1", "::1"), 80), 1), "a "+h2.own(ip))
	only(t, outside.dial("tcp", on(h1.at(ip), 80), 1), "a "+outside.at(ip))
}
