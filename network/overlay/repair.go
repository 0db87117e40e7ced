package overlay

import (
	"errors"
	"fmt"
	"net/netip"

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

// rewrite writes what is missing of the known peers. Under mu.
func (o *Overlay) rewrite() error {
	var errs []error
	for _, p := range o.peers {
		errs = append(errs, o.set(p.Peer))
	}
	return errors.Join(errs...)
}
