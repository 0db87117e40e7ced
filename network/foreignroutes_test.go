package network_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/network"
)

func TestBesideOtherProgramsRoutes(t *testing.T) {
	h := newLabOf(t, 1, "direct", "46").hosts[0]
	h.run("sh", "-ec", `for ip in "ip -4" "ip -6"; do
		$ip route add default dev eth0 table 52; $ip rule add priority 5270 lookup 52; done`) // Tailscale's exit node
	rules := func() string { return h.run("sh", "-c", "ip rule; ip -6 rule") }
	before := rules()
	h.up()
	h.probe()
	h.pod("a").reaches(t, h.pod("b"))

	var networks []netip.Prefix
	for _, f := range h.ranges {
		networks = append(networks, f.ClusterCIDR, f.ServiceCIDR)
	}
	for route, named := range map[string]bool{
		"0.0.0.0/1 dev eth0": false, "10.44.0.0/16 dev eth0": false, "10.0.0.0/8 dev eth0": true,
		"10.42.7.0/24 via 192.168.77.9 dev eth0": true, "10.43.0.0/24 dev eth0 table 52": true, "fd42:0:0:7::/64 dev eth0": true,
	} {
		h.run("sh", "-c", "ip route add "+route)
		var f network.Feature
		err := within("/run/netns/"+h.ns, func() error { f = network.CheckRoutes(networks); return nil })
		if err != nil || f.OK == named || strings.Contains(f.Detail, route) != named {
			t.Errorf("%s: %+v, %v", route, f, err)
		}
		h.run("sh", "-c", "ip route del "+route)
	}
	if h.ask(request{Verb: "clean"}); rules() != before {
		t.Errorf("left behind:\n%s", rules())
	}
}
