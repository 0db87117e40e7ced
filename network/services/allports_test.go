package services

import (
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/network/balance"
)

func withAllPorts(t *testing.T, endpoints string) ([]*corev1.Service, []*discoveryv1.EndpointSlice) {
	svc, of := dual(service(t, "d/db 10.43.0.5 9"), slice(t, corev1.ProtocolTCP, "d/db 9 "+endpoints))
	svc.Annotations = map[string]string{podoptions.AllPortsAnnotation: "true"}
	return []*corev1.Service{svc}, of
}

func TestAllPorts(t *testing.T) {
	for endpoints, want := range map[string]string{
		"10.42.1.2@a 10.42.2.2@b":                    "10.42.1.2 10.42.2.2",
		"10.42.1.2@a=unready 10.42.2.2@b":            "10.42.2.2",
		"10.42.1.2@a=unready 10.42.2.2@b=serving":    "10.42.2.2",
		"10.42.1.2@a=unready 10.42.2.2@b=gone":       "10.42.1.2",
		"10.42.1.2@a=unready 10.42.2.2@dead":         "10.42.1.2",
		"10.42.1.2@a=gone 10.42.2.2@dead=unready":    "",
		"10.42.1.2@a=unready 10.42.2.2@here=unready": "10.42.1.2 10.42.2.2",
	} {
		services, of := withAllPorts(t, endpoints)
		for _, self := range []Self{self(), self6()} {
			sets := desired(services, of, nil, alive, self).rules.Sets
			var got []string
			for _, to := range sets[addressEndpoints].Elements {
				got = append(got, to)
			}
			slices.Sort(got)
			want := want
			if self.DNS.Is6() {
				want = sixText(want)
			}
			if strings.Join(got, " ") != want || len(sets[serviceAddresses].Elements) != min(len(got), 1) {
				t.Errorf("%s: %v leads to %v, want %s", endpoints, sets[serviceAddresses].Elements, got, want)
			}
			if len(sets[serviceIPs].Elements) > 0 {
				t.Errorf("%s: the Service's own port has rules", endpoints)
			}
		}
	}
}

func TestAllPortsOfACanary(t *testing.T) {
	services, of := withAllPorts(t, "10.42.1.2@old 10.42.1.3@old 10.42.2.2@new")
	split := &balance.Split{
		Weights: map[string]int{"old": 95, "new": 5}, Group: func(e discoveryv1.Endpoint) string { return *e.NodeName },
	}
	chains := desired(services, of, func(*corev1.Service) *balance.Split { return split }, alive, self()).rules.Chains
	const chain = "cluster-d/db/all"
	if n := strings.Count(chains[chain].Rules[0], groupChain(chain, "new")); n != 5 {
		t.Errorf("the canary gets %d of 100 connections, want 5", n)
	}
	for group, want := range map[string]string{
		"new": "dnat to 10.42.2.2", "old": "dnat to numgen random mod 2 map { 0 : 10.42.1.2 , 1 : 10.42.1.3 }",
	} {
		if got := chains[groupChain(chain, group)].Rules; !slices.Equal(got, []string{want}) {
			t.Errorf("%s: got %q, want %q", group, got, want)
		}
	}
}

func TestStaleFlowsOfAllPorts(t *testing.T) {
	udp, c := map[frontend]endpoints{}, newComputer(self())
	var flows *staleFlows
	for _, endpoints := range []string{"10.42.1.2@a", "10.42.2.2@b=unready"} {
		services, of := withAllPorts(t, endpoints)
		keys, now := those(services, of, nil, alive)
		change := c.update(slices.Values(keys), now)
		flows = stale(change.udp.apply(udp), udp, change)
	}
	for _, tt := range []struct {
		proto uint8
		by    string
		want  bool
	}{
		{unix.IPPROTO_UDP, "10.42.1.2", true}, {unix.IPPROTO_ICMP, "10.42.1.2", true}, {unix.IPPROTO_TCP, "10.42.1.2", false},
		{unix.IPPROTO_UDP, "10.42.2.2", false},
	} {
		flow := &netlink.ConntrackFlow{
			Forward: netlink.IPTuple{Protocol: tt.proto, DstIP: net.ParseIP("10.43.0.5"), DstPort: 8125},
			Reverse: netlink.IPTuple{Protocol: tt.proto, SrcIP: net.ParseIP(tt.by), SrcPort: 8125},
		}
		if got := flows.MatchConntrackFlow(flow); got != tt.want {
			t.Errorf("protocol %d to %s: deleted: %v, want %v", tt.proto, tt.by, got, tt.want)
		}
	}
}
