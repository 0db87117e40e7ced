package network

import (
	"log/slog"
	"net/netip"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/network/nft/nfttest"
)

// Our rules stand after the administrator's and before the catch-all, once, and go without a trace.
func TestForwardChainsAreOpenedOnlyWhereTheyRefuseByDefault(t *testing.T) {
	nfttest.Namespace(t)
	pods := netip.MustParsePrefix("10.42.0.0/16")
	n := &Network{cfg: Config{Families: []Family{{PodCIDR: pods, ClusterCIDR: pods}}}, log: slog.New(slog.DiscardHandler)}
	manual := &Network{cfg: Config{Families: n.cfg.Families, ManualFirewall: true}}
	for rules, want := range map[string]string{
		"ipt -A FORWARD -d 192.0.2.1 -j DROP":                           "DROP",
		"ipt -A FORWARD -d 192.0.2.1 -j DROP; ipt -P FORWARD DROP":      "DROP ACCEPT ACCEPT",
		"ipt -A FORWARD -d 192.0.2.1 -j DROP; ipt -A FORWARD -j REJECT": "DROP ACCEPT ACCEPT REJECT",
	} {
		sh := func(script string) string {
			out, err := exec.Command("sh", "-ec", strings.ReplaceAll(script, "ipt", "iptables")).CombinedOutput()
			if err != nil {
				t.Fatalf("%s: %v: %s", script, err, out)
			}
			return string(out)
		}
		before := sh("ipt -F; ipt -P FORWARD ACCEPT; " + rules + "; ipt -S")
		for range 2 {
			if err := n.openFirewalls(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		targets := strings.Join(regexp.MustCompile(`-j \w+`).FindAllString(sh("ipt -S"), -1), " ")
		if got := strings.ReplaceAll(targets, "-j ", ""); got != want {
			t.Errorf("%s: %s, want %s", rules, got, want)
		}
		if err := manual.openFirewalls(t.Context()); err != nil || sh("ipt -S") != before {
			t.Errorf("%s: %v, and left:\n%s", rules, err, sh("ipt -S"))
		}
		if cure := likelyCause(t.Context(), pods, nil).cure; strings.Contains(cure, "-I FORWARD") != (want != "DROP") {
			t.Errorf("%s: the cure is %q", rules, cure)
		}
	}
}
