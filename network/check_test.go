package network

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/network/nft/nfttest"
)

func TestCheckFindsWhatTheTestsNeed(t *testing.T) {
	privileged.Require(t)
	before, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range Check(t.Context(), []netip.Prefix{netip.MustParsePrefix("10.42.0.0/16"), netip.MustParsePrefix("fd42::/56")}) {
		t.Logf("%+v", f)
		if f.Required && !f.OK {
			t.Errorf("%s: %s; %s", f.Name, f.Detail, f.Cure)
		}
		if f.OK == (f.Cure != "") {
			t.Errorf("%s: a cure is for what is not OK: %+v", f.Name, f)
		}
	}
	if after, err := os.Readlink("/proc/self/ns/net"); err != nil || after != before {
		t.Errorf("the check moved the process: %s, was %s (%v)", after, before, err)
	}
}

// Rules as other firewalls write them are recognised, and so is that they were told of the pods.
func TestCheckKnowsOtherFirewalls(t *testing.T) {
	nfttest.Namespace(t)
	v4, v6 := netip.MustParsePrefix("10.42.0.0/16"), netip.MustParsePrefix("fd42::/56")
	const firewalld = `table inet firewalld {
		chain filter_INPUT {
			type filter hook input priority filter + 10; policy accept;
			ct state { established, related } accept
			jump filter_INPUT_ZONES
			reject with icmpx type admin-prohibited
		}
		chain filter_INPUT_ZONES { %s }
	}`
	for _, c := range []struct {
		name, rules string
		v4, v6      string // part of the cure; "": OK
	}{
		{"none", "table ip nat { chain FORWARD { type nat hook prerouting priority 0; policy drop; }; }", "", ""},
		{"an open one", "table ip filter { chain FORWARD { type filter hook forward priority 0; policy accept; }; }", "", ""},
		{"an administrator's", "table inet mine { chain in { type filter hook input priority 0; policy drop; }; }", "accept packets from and to 10.42.0.0/16 in it, and to 6443/tcp 51820/udp", "accept packets from and to fd42::/56"},
		{"ufw's", "table ip filter { chain ufw-before-input { accept; }; chain INPUT { type filter hook input priority 0; policy drop; jump ufw-before-input; }; }", "ufw allow from 10.42.0.0/16 && ufw allow 6443/tcp && ufw allow 51820/udp", ""},
		{"ufw's of IPv6", "table ip6 filter { chain ufw6-before-input { accept; }; chain INPUT { type filter hook input priority 0; policy drop; jump ufw6-before-input; }; }", "", "ufw route allow from fd42::/56"},
		{"ufw's, told", "table ip filter { chain ufw-user-input { ip saddr 10.42.0.0/16 accept; }; chain INPUT { type filter hook input priority 0; policy drop; jump ufw-user-input; }; }", "", ""},
		{"a forward chain, which is opened", "table ip6 filter { chain FORWARD { type filter hook forward priority 0; policy drop; }; }", "", ""},
		{"told elsewhere", "table ip filter { chain other { ip saddr 10.42.0.0/16 accept; }; chain INPUT { type filter hook input priority 0; policy drop; }; }", "iptables -I INPUT -s 10.42.0.0/16 -j ACCEPT && iptables -I INPUT -p tcp --dport 6443 -j ACCEPT && iptables -I INPUT -p udp --dport 51820 -j ACCEPT, at", ""},
		{"firewalld's", strings.ReplaceAll(firewalld, "%s", ""), "destination address=10.42.0.0/16 accept' && firewall-cmd --permanent --add-port=6443/tcp --add-port=51820/udp && firewall-cmd --reload", "--add-source=fd42::/56"},
		{"firewalld's, told", strings.ReplaceAll(firewalld, "%s", "ip saddr 10.42.0.0/16 accept; ip6 saddr fd42::/56 accept;"), "", ""},
	} {
		load := exec.Command("nft", "-f", "-")
		load.Stdin = strings.NewReader("flush ruleset\n" + c.rules)
		if out, err := load.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", c.name, err, out)
		}
		for pods, want := range map[netip.Prefix]string{v4: c.v4, v6: c.v6} {
			if f := CheckFirewall(t.Context(), pods, "6443/tcp", "51820/udp"); f.OK != (want == "") || !strings.Contains(f.Cure, want) || f.OK != (f.Cure == "") {
				t.Errorf("%s: for pods in %s: %+v, want the cure %q", c.name, pods, f, want)
			}
		}
	}
}

// A firewall that lets pods pass, and has no rule for a port of clients, is named with the cure.
func TestCheckPorts(t *testing.T) {
	nfttest.Namespace(t)
	const pods, ports = "ip saddr 10.42.0.0/16 accept; ", "tcp dport { 80, 443 } accept; tcp dport 30000-32767 accept; "
	const told = pods + "| ip daddr 10.42.0.0/16 accept;" // input | forward
	for rules, want := range map[string]string{
		"":   "", // CheckFirewall tells of this one
		told: "--add-port=80/tcp --add-port=443/tcp --add-port=30000-32767/tcp && firewall-cmd --reload",
		"tcp dport 8080 accept; udp dport 443 accept; tcp dport 1025-65535 accept;" + told: "--permanent --add-port=80/tcp --add-port=443/tcp &&",
		ports + told: "",
		pods + ports: "--new-policy=rookery-ipv4 &&",
		pods + ports + "| ip saddr 10.42.0.0/16 ip daddr 10.42.0.0/16 accept;":  "--new-policy=rookery-ipv4 &&",
		pods + ports + `| ip daddr 10.42.0.0/16 accept comment "rookery-pods";`: "",
	} {
		load := exec.Command("nft", "-f", "-")
		input, forward, _ := strings.Cut(rules, "|")
		load.Stdin = strings.NewReader("flush ruleset\ntable inet firewalld { " +
			"chain filter_INPUT { type filter hook input priority 10; " + input + " reject; }; " +
			"chain filter_FORWARD { type filter hook forward priority 10; " + forward + " reject; }; }")
		if out, err := load.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", rules, err, out)
		}
		f := CheckPorts(t.Context(), netip.MustParsePrefix("10.42.0.0/16"), "80/tcp", "443/tcp", "30000-32767/tcp")
		if f.OK != (want == "") || !strings.Contains(f.Cure, want) {
			t.Errorf("%s: %+v, want the cure %q", rules, f, want)
		}
	}
}

func TestAFirewallThatExemptsTranslatedConnectionsIsFound(t *testing.T) {
	nfttest.Namespace(t)
	const chain = "nft 'table inet %s { chain c { type filter hook %s priority 10; %s accept; reject; }; }'"
	for command, want := range map[string]bool{
		fmt.Sprintf(chain, "firewalld", "input", "ct status dnat"):                   true,
		fmt.Sprintf(chain, "firewalld", "forward", "ct status dnat"):                 false,
		fmt.Sprintf(chain, "mine", "input", "ct state established"):                  false,
		fmt.Sprintf(chain, tableName, "input", "ct status dnat"):                     false,
		"iptables-nft -A INPUT -m conntrack --ctstate ESTABLISHED,DNAT -j ACCEPT":    true,
		"iptables-nft -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT": false,
	} {
		if out, err := exec.Command("sh", "-ec", "nft flush ruleset; "+command).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", command, err, out)
		}
		if got, err := firewallExemptsNAT(); got != want || err != nil {
			t.Errorf("%s: %v, %v", command, got, err)
		}
	}
}
