package overlay

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
)

// Destinations are those of [Routes].
func Destinations(mark netlink.RouteProtocol) (map[netip.Prefix]bool, error) {
	routes, err := Routes(mark)
	all := map[netip.Prefix]bool{}
	for _, r := range routes {
		addr, _ := netip.AddrFromSlice(r.Dst.IP)
		bits, _ := r.Dst.Mask.Size()
		all[netip.PrefixFrom(addr.Unmap(), bits)] = true
	}
	return all, err
}

// Repair brings the device up and writes all peers again if the route to one is missing, as it is after the device
// was down or gone. Otherwise it writes nothing.
func (o *Overlay) Repair() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	select {
	case <-o.b.gone(): // heal sees to it
		return nil
	case <-o.ctx.Done():
		return nil
	default:
	}
	routed, err := Destinations(PeerRoutes)
	if err != nil {
		return err
	}
	for _, p := range o.peers {
		for _, cidr := range p.PodCIDRs {
			if _, err := o.b.route(p.Peer, cidr); err != nil || !p.Alive || routed[cidr.Masked()] {
				continue
			}
			if err := o.b.up(); err != nil {
				return fmt.Errorf("bring up %s network: %w", o.kind, err)
			}
			o.unwritten()
			if err = o.rewrite(); err == nil {
				o.cfg.Log.Warn("routes to other peers were removed, and are set again")
			}
			return err
		}
	}
	return nil
}

// SetDetours has the packets to and from some peers' pods pass a third peer: detours has its name by theirs. The
// other end must choose the same one. Only WireGuard does that. Idempotent.
func (o *Overlay) SetDetours(detours map[string]string) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.kind != "wireguard" || o.ctx.Err() != nil {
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
	if o.detours[p.Name] != "" { // probes stay on the direct link, to see it heal
		probe := p.PodCIDRs[0].Masked().Addr()
		return []netip.Prefix{netip.PrefixFrom(probe, probe.BitLen())}
	}
	all := p.PodCIDRs
	for _, to := range slices.Sorted(maps.Keys(o.detours)) {
		if o.detours[to] == p.Name {
			all = slices.Concat(all, o.peers[to].PodCIDRs)
		}
	}
	return all
}

// rewrite writes what is missing of the known peers. Under mu.
func (o *Overlay) rewrite() error {
	var errs []error
	for _, p := range o.peers {
		errs = append(errs, o.set(p.Peer))
	}
	return errors.Join(errs...)
}
