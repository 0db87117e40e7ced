package clienttunnel

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"sigs.k8s.io/knftables"

	"github.com/rundigitalplatform/rookery/network/nft"
)

// Rules are the tunnel's nftables rules for one IP family, in which this peer's pods, all pods and Services have these
// ranges. They must be in the kernel before [Tunnel.Open].
func (t Tunnel) Rules(pods, cluster, services netip.Prefix) nft.State {
	var ends, marks, probes, senders []string
	for _, p := range t.Peers {
		ends = append(ends, p.end().String())
		marks = append(marks, fmt.Sprintf("%s : %#x", frameAddress(p, t.Self), p.mark()))
		probe := probeAddress(p[slices.Index(t.Self, pods)])
		probes, senders = append(probes, probe.String()), append(senders, fmt.Sprintf("%#x : %s", p.mark(), probe))
	}
	words := strings.NewReplacer(
		"$ip", string(nft.FamilyOf(pods.Addr())), "$device", `"`+Device+`"`, "$port", fmt.Sprint(port),
		"$pods", pods.Masked().String(), "$cluster", cluster.Masked().String(),
		"$nobody", services.Masked().Addr().String(), "$entry", fmt.Sprint(EntryMark),
		"$ends", "{ "+strings.Join(ends, " , ")+" }", "$marks", "{ "+strings.Join(marks, " , ")+" }",
		"$others", "{ "+strings.Join(probes, " , ")+" }", "$sender", "ct mark map { "+strings.Join(senders, " , ")+" }",
		"$probe", probeAddress(pods).String(), "$dummy", dummyClient(pods).String(),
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
		"ct direction original $ip saddr != $cluster $ip daddr "+pods.Masked().Addr().Next().String()+
			" ct mark set ether daddr map $marks meta mark set ct mark meta pkttype set host accept",
		"drop")
	// The peer's own address leads only where package services translates it: to pods on the host's network.
	chain("machine", filter(knftables.InputHook, "-2"), "iifname != $device accept", "ct status dnat accept", "drop")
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
		"$ip daddr $dummy drop", // ICMP about a probe
		"$answer meta mark set ct mark")
	// The outer packet would inherit the mark, and be routed into the tunnel again.
	chain("postrouting", filter(knftables.PostroutingHook, "98"), "oifname $device meta mark set 0")

	// Both peers forward a probe as a client's first packet to a pod. No NAT turns it round: firewalls let that pass.
	chain("probe", filter(knftables.PostroutingHook, "200"),
		"$ip saddr != $dummy accept",
		fmt.Sprintf("$ip daddr $probe udp dport %d $ip daddr set $sender udp dport set %d accept", outPort, backPort),
		fmt.Sprintf("$ip daddr $probe udp dport %d $ip saddr set $sender update @%s { $ip saddr counter } drop",
			backPort, probesSet))
	chain("control", filter(knftables.PreroutingHook, "-152"), fmt.Sprintf(
		"$ip daddr $probe $ip saddr $others udp length 8 udp dport != %d update @%s { $ip saddr counter } drop",
		MirrorPort, controlsSet))
	for _, name := range []string{probesSet, controlsSet} {
		s.Sets[name] = nft.Set{Type: nft.AddressType(nft.FamilyOf(pods.Addr())), Timeout: time.Hour, Size: 1024}
	}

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
