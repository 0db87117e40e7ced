package clienttunnel

import (
	"fmt"
	"net/netip"
	"strings"

	"sigs.k8s.io/knftables"

	"github.com/rundigitalplatform/rookery/network/nft"
)

// Rules are the tunnel's nftables rules for one IP family, in which this peer's pods, all pods and Services have these
// ranges. They must be in the kernel before [Tunnel.Open].
func (t Tunnel) Rules(pods, cluster, services netip.Prefix) nft.State {
	var ends, marks []string
	for _, p := range t.Peers {
		ends = append(ends, p.end().String())
		marks = append(marks, fmt.Sprintf("%s : %#x", frameAddress(p, t.Self), p.mark()))
	}
	words := strings.NewReplacer(
		"$ip", string(nft.FamilyOf(pods.Addr())), "$device", `"`+Device+`"`, "$port", fmt.Sprint(port),
		"$pods", pods.Masked().String(), "$cluster", cluster.Masked().String(),
		"$nobody", services.Masked().Addr().String(), "$entry", fmt.Sprint(EntryMark),
		"$ends", "{ "+strings.Join(ends, " , ")+" }", "$marks", "{ "+strings.Join(marks, " , ")+" }",
		"$answer", fmt.Sprintf("ct mark & %#x == %#x ct direction reply", ^uint32(indexMask), returnMark),
	)
	s := nft.NewState()
	chain := func(name string, hook nft.Hook, rules ...string) {
		for i, rule := range rules {
			rules[i] = words.Replace(rule)
		}
		s.Chains["published-tunnel-"+name] = nft.Chain{Hook: &hook, Rules: rules}
	}
	filter := func(at knftables.BaseChainHook, priority knftables.BaseChainPriority) nft.Hook {
		return nft.Hook{Type: knftables.FilterType, Hook: at, Priority: priority}
	}

	// The marks are for reverse path filters, also those of firewalls at priority mangle.
	chain("arrival", filter(knftables.PreroutingHook, "-151"),
		"iifname != $device accept",
		"ct direction reply ct status dnat meta mark set $entry meta pkttype set host accept",
		"ct direction original $ip saddr != $cluster $ip daddr $pods fib daddr type != local "+
			"ct mark set ether daddr map $marks meta mark set ct mark meta pkttype set host accept",
		"drop")
	// After those filters: in IPv6 they do not follow the throw route to the pod.
	chain("departure", filter(knftables.PreroutingHook, "200"),
		// Every other connection from outside to another peer's pod is masqueraded.
		"ct status dnat ct status confirmed ct direction original $ip daddr $cluster $ip daddr != $pods "+
			"ct reply $ip daddr != $cluster meta mark set $entry",
		// The client may be this machine, or have one of its addresses. Then the answer has another while it is routed.
		"$answer meta mark set ct mark fib daddr type local $ip daddr set $nobody")
	chain("forward", filter(knftables.ForwardHook, "-151"),
		"$ip daddr $nobody $answer $ip daddr set ct original $ip saddr")
	chain("refusals", nft.Hook{Type: "route", Hook: knftables.OutputHook, Priority: "-97"},
		"$answer meta mark set ct mark")
	// The outer packet would inherit the mark, and be routed into the tunnel again.
	chain("postrouting", filter(knftables.PostroutingHook, "98"), "oifname $device meta mark set 0")

	if own := t.Self.end(); pods.Contains(own) {
		chain("input", filter(knftables.InputHook, "-1"),
			fmt.Sprintf("udp dport $port udp sport %d-%d $ip saddr $ends $ip daddr %s ct direction original accept",
				firstSourcePort, lastSourcePort, own),
			"udp dport $port drop")
		// SNAT would give a stranger's packet this peer's address.
		chain("strangers", filter(knftables.ForwardHook, "-1"),
			"udp dport $port ct direction original $ip daddr $ends $ip saddr != $ends drop")
	}
	return s
}
