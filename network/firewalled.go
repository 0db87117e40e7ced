package network

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sigs.k8s.io/knftables"

	"github.com/rundigitalplatform/rookery/network/nft"
)

// Probes cannot come from the LAN, nor be of every protocol. So the TCP connections of real clients are counted, by
// their device, before and after the place where firewalls have their forward chains.
const (
	arrivedSet, passedSet = "connections-arrived", "connections-passed"
	// countFor is how long a device stays in a set after its last connection.
	countFor = 30 * time.Second
	// manyTries are more packets than one connection sends before it gives up.
	manyTries = 10
)

func countingRules(s nft.State, f Family) {
	// Priority 1 is before the ingress rules of NetworkPolicies. Their egress rules are for this peer's pods only.
	for set, priority := range map[string]knftables.BaseChainPriority{arrivedSet: "-200", passedSet: "1"} {
		s.Sets[set] = nft.Set{Type: "ifname", Timeout: countFor, Size: 256}
		s.Chains[set] = nft.Chain{
			Hook: &nft.Hook{Type: knftables.FilterType, Hook: knftables.ForwardHook, Priority: priority},
			Rules: []string{fmt.Sprintf("tcp flags & (syn|ack) == syn %[1]s daddr %[2]s %[1]s saddr != %[3]s update @%[4]s { iifname counter }",
				f.Table(), f.ClusterCIDR.Masked(), f.PodCIDR.Masked(), set)},
		}
	}
}

// Firewalled says that pods do not reach the cluster's DNS; or, without [Config.ManualFirewall], that clients keep
// connecting to pods by some device and none has got through for 30 s. Both texts are empty otherwise.
func (p *Prober) Firewalled(ctx context.Context) (what, cure string) {
	if f := p.net.cfg.Families[0]; p.unanswered.Load() > dnsLost {
		return fmt.Sprintf("pods get no answer from the cluster's DNS at %s", f.DNS),
			fmt.Sprintf("have the firewall's input chain accept packets from %s, and its output chain (a VPN's kill switch) "+
				"those to it: `nft list ruleset` shows them", f.ClusterCIDR.Masked())
	}
	if p.net.cfg.ManualFirewall {
		return "", ""
	}
	for _, f := range p.net.cfg.Families {
		arrived, err1 := Counts(f.Table(), arrivedSet)
		passed, err2 := Counts(f.Table(), passedSet)
		if err := errors.Join(err1, err2); err != nil {
			p.net.log.Warn("read the counters of connections", "err", err)
			continue
		}
		for _, a := range arrived {
			if a.Packets < manyTries || slices.ContainsFunc(passed, func(c nft.Count) bool { return bytes.Equal(c.Key, a.Key) }) {
				continue
			}
			why := likelyCause(ctx, f.ClusterCIDR, nil)
			return fmt.Sprintf("all connections to pods that arrive on %s are dropped, %s", bytes.TrimRight(a.Key, "\x00"), why.what),
				why.cure + ". If that is intended, set manual-firewall"
		}
	}
	return "", ""
}
