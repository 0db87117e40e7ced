package siteaddress

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/sitewire"
	"github.com/rundigitalplatform/rookery/cluster"
)

// use is what gossip says of one address. The peers are those that live.
type use struct {
	addr    netip.Addr
	holders []string
	ready   []string // to hold it, the holders too
	staying []string // those of them that are not stopping
	taken   bool     // a peer holds it, or did until it died
}

// uses has each address that a living peer claims: those that most do first, else IPv4.
func uses(members []cluster.Member) (all []use) {
	for _, m := range members {
		for _, c := range m.Claims {
			if !c.Address.IsValid() {
				continue
			}
			i := slices.IndexFunc(all, func(u use) bool { return u.addr == c.Address })
			if i < 0 {
				i, all = len(all), append(all, use{addr: c.Address})
			}
			u := &all[i]
			if u.taken = u.taken || c.Held; !m.State.Up() {
				continue
			}
			if u.ready = append(u.ready, m.Name); c.Held {
				u.holders = append(u.holders, m.Name)
			}
			if c.Rank > sitewire.Stopping {
				u.staying = append(u.staying, m.Name)
			}
		}
	}
	slices.SortFunc(all, func(a, b use) int {
		if len(a.ready) != len(b.ready) {
			return len(b.ready) - len(a.ready)
		}
		return a.addr.Compare(b.addr)
	})
	return slices.DeleteFunc(all, func(u use) bool { return len(u.ready) == 0 })
}

// InUse are the addresses to name to clients, IPv4 first; none if the site has none. Where the peers' settings differ,
// it is the one of each IP family that most of them have. It stays the same while an address moves.
func (k *Keeper) InUse() (addrs []netip.Addr) {
	for _, u := range uses(k.cfg.Gossip.Snapshot()) {
		if u.taken && !slices.ContainsFunc(addrs, func(a netip.Addr) bool { return a.Is4() == u.addr.Is4() }) {
			addrs = append(addrs, u.addr)
		}
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return addrs
}

// Reserved are the addresses of this peer's setting, and those that others claim.
func (k *Keeper) Reserved() []netip.Addr {
	addrs := k.Addresses()
	for _, u := range uses(k.cfg.Gossip.Snapshot()) {
		if !slices.Contains(addrs, u.addr) {
			addrs = append(addrs, u.addr)
		}
	}
	return addrs
}

// Status has each address of this peer's setting or of another's, IPv4 first.
func (k *Keeper) Status() (all []adminapi.SiteAddress) {
	addrs := append(k.Reserved(), k.cfg.Addresses...)
	slices.SortFunc(addrs, netip.Addr.Compare)
	for _, addr := range slices.Compact(addrs) {
		u := k.useOf(addr)
		all = append(all, adminapi.SiteAddress{
			Address: addr.String(), Holder: strings.Join(u.holders, ", "),
			Standby: slices.DeleteFunc(u.ready, func(peer string) bool { return slices.Contains(u.holders, peer) }),
		})
	}
	return all
}

func (k *Keeper) useOf(addr netip.Addr) use {
	for _, u := range uses(k.cfg.Gossip.Snapshot()) {
		if u.addr == addr {
			return u
		}
	}
	return use{addr: addr}
}
