package network

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/published"
)

func TestWhichPortsFirewalldOpensToEverybody(t *testing.T) {
	const (
		input = "type filter hook input priority filter + 10; policy accept;|ct state { established, related } accept|" +
			`ct status dnat accept|iifname "lo" accept|ct state invalid drop|jump zones|reject with icmpx admin-prohibited`
		zones   = "ip saddr 10.42.0.0/16 jump trusted|ip saddr 10.42.0.0/16 accept|jump public|reject"
		devices = `iifname "eth0" jump home|iifname "eth0" reject|` + zones
		open    = "tcp dport 8123 accept"
	)
	for _, tt := range []struct {
		name, zones, public, home string
		want                      bool
	}{
		{"closed", zones, "tcp dport 22 accept|udp dport 8123 accept|meta l4proto { icmp, ipv6-icmp } accept", "", false},
		{"open", zones, `tcp dport 8123 log prefix "web"|` + open, "", true},
		{"a range", zones, "tcp dport 8000-8200 accept", "", true},
		{"version 1", "goto public", "tcp dport 8123 ct state { new, untracked } accept|reject", "", true},
		{"for some clients", zones, "ip saddr 192.0.2.0/24 " + open, "", false},
		{"at some rate", zones, "tcp dport 8123 limit rate 1/minute burst 5 packets accept", "", false},
		{"but for a client", zones, "ip saddr 192.0.2.9 drop|" + open, "", false},
		{"a client is kept from others", zones, "ip saddr 192.0.2.9 tcp dport 22 drop|icmp type echo-request reject|" + open, "", true},
		{"in one zone", devices, open, "", false},
		{"in the other zone", devices, "", open, false},
		{"in both zones", devices, open, open, true},
		{"a chain that does not return", `iifname "eth0" goto home|` + zones, open, "", false},
		{"not understood", zones, "ip saddr vmap @verdicts|" + open, "", false},
		{"StrictForwardPorts", "ct status dnat jump home|" + zones, open, "reject", false},
	} {
		var table string
		for name, rules := range map[string]string{firewalldInput: input, "zones": tt.zones, "public": tt.public, "home": tt.home} {
			table += fmt.Sprintf("\tchain %s {\n\t\t%s\n\t}\n", name, strings.ReplaceAll(rules, "|", "\n\t\t"))
		}
		rules := firewalldRules{chains: chainsOf(table)}
		if got := rules.opens(published.One(corev1.ProtocolTCP, 8123)); got != tt.want {
			t.Errorf("%s: open is %v", tt.name, got)
		}
	}
}
