package overlay

import (
	"maps"
	"net/netip"
	"slices"
)

// SetDetours has the packets to and from some peers' pods pass a third peer: detours has its name by theirs. The
// other end must choose the same one. Idempotent.
func (o *Overlay) SetDetours(detours map[string]string) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.ctx.Err() != nil {
		return nil
	}
	if !maps.Equal(o.detours, detours) {
		o.cfg.Log.Info("the detours round broken links have changed", "via", detours)
	}
	o.detours = detours
	return o.rewrite()
}

// allowedIPs are the addresses that WireGuard sends to p and accepts from it. Under mu.
func (o *Overlay) allowedIPs(p Peer) []netip.Prefix {
	if o.detours[p.Name] != "" {
		return []netip.Prefix{p.probe()}
	}
	all := p.PodCIDRs
	for _, to := range slices.Sorted(maps.Keys(o.detours)) {
		if o.detours[to] == p.Name {
			all = slices.Concat(all, o.peers[to].PodCIDRs)
		}
	}
	return all
}

// nextHop is the peer to which the packets for p's pods go. Under mu.
func (o *Overlay) nextHop(p Peer) Peer {
	if third, known := o.peers[o.detours[p.Name]]; known {
		return third.Peer
	}
	return p
}

// probe is the address of the peer's probes. They take no detour, so that they see the direct link heal.
func (p Peer) probe() netip.Prefix {
	first := p.PodCIDRs[0].Masked().Addr()
	return netip.PrefixFrom(first, first.BitLen())
}
