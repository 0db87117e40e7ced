package clienttunnel

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/network/overlay"
)

// routes are by their table and destination.
type routes map[string]netlink.Route

func key(r netlink.Route) string { return fmt.Sprint(r.Dst, " in table ", r.Table) }

// OwnsTable tells whether a routing table is one of the tunnel's.
func OwnsTable(table int) bool { return table == EntryMark || table&^indexMask == returnMark }

func familyOf(p netip.Prefix) int { return nl.GetIPFamily(p.Addr().AsSlice()) }

func ipNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Masked().Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

// listRoutes returns the tunnel's routes, and the MTUs of the overlay's by their destination; 0: the device's.
func listRoutes(family int) (routes, map[string]int, error) {
	all, err := overlay.Dump(func() ([]netlink.Route, error) {
		return netlink.RouteListFiltered(family, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
	})
	if err != nil {
		return nil, nil, fmt.Errorf("list routes: %w", err)
	}
	have, mtus := routes{}, map[string]int{}
	for _, r := range all {
		if OwnsTable(r.Table) {
			have[key(r)] = r
		} else if r.Protocol == overlay.PeerRoutes {
			mtus[r.Dst.String()] = r.MTU
		}
	}
	return have, mtus, nil
}

// route writes the tables of the i-th IP family.
func (t Tunnel) route(link, i int) error {
	stale, mtus, err := listRoutes(familyOf(t.Self[i]))
	if err != nil {
		return err
	}
	for _, p := range t.Peers {
		for _, r := range t.routesTo(p, link, i, t.room(cmp.Or(mtus[p[i].Masked().String()], t.MTU))) {
			have, ok := stale[key(r)]
			if carries, known := t.Carries[p[i]]; r.Table == EntryMark && !carries && (known || !ok) {
				continue
			}
			delete(stale, key(r))
			if ok && have.MTU == r.MTU && (r.Protocol == 0 || have.Protocol == r.Protocol) {
				continue
			}
			if err := t.write(r, p); err != nil {
				return fmt.Errorf("route %s: %w", key(r), err)
			}
		}
	}
	return deleteRoutes(stale)
}

// routesTo lead answers and probes back to a peer, and clients to its pods.
func (t Tunnel) routesTo(p Ranges, link, i, room int) []netlink.Route {
	gateway, mtu := p.end().AsSlice(), room
	if p[i].Addr().Is6() {
		gateway, mtu = append(net.ParseIP("fe80::")[:10], frameAddress(t.Self, p)...), max(room, overlay.MinIPv6)
	}
	through := func(table int, to netip.Prefix) netlink.Route {
		return netlink.Route{
			Table: table, Dst: ipNet(to), LinkIndex: link, Gw: gateway, Flags: int(netlink.FLAG_ONLINK),
			MTU: mtu, MTULock: true,
		}
	}
	back := []netlink.Route{
		// systemd-networkd removes the routes without a device, unless they are the kernel's.
		{Table: p.mark(), Dst: ipNet(t.Self[i]), Type: unix.RTN_THROW, Protocol: unix.RTPROT_KERNEL},
		through(p.mark(), netip.PrefixFrom(p[i].Addr(), 0)),
	}
	if mtu > room && p.end().Is6() { // outer packets of IPv6 are not fragmented
		return back
	}
	probe := probeAddress(t.Self[i])
	return append(back, through(p.mark(), netip.PrefixFrom(probe, probe.BitLen())), through(EntryMark, p[i]))
}

// write writes a route after the entries of its next hop, which the kernel drops whenever it drops the route.
func (t Tunnel) write(r netlink.Route, p Ranges) error {
	if r.Gw != nil {
		hop := netlink.Neigh{
			LinkIndex: r.LinkIndex, State: netlink.NUD_PERMANENT, IP: r.Gw, HardwareAddr: frameAddress(t.Self, p),
		}
		fdb := hop
		fdb.Family, fdb.Flags, fdb.IP = unix.AF_BRIDGE, netlink.NTF_SELF, p.end().AsSlice()
		if err := errors.Join(netlink.NeighAppend(&fdb), netlink.NeighSet(&hop)); err != nil {
			return err
		}
	}
	return netlink.RouteReplace(&r)
}

func deleteRoutes(all routes) error {
	for name, r := range all {
		if err := netlink.RouteDel(&r); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("remove route %s: %w", name, err)
		}
	}
	return nil
}

// setRules leads each of the marks, and no other, to its table. The routing rules stand just before everybody else's:
// a VPN puts its own first when it starts, and would get the answers.
func setRules(family int, marks []int) error {
	all, err := overlay.Dump(func() ([]netlink.Rule, error) { return netlink.RuleList(family) })
	if err != nil {
		return fmt.Errorf("list routing rules: %w", err)
	}
	priority := math.MaxInt16
	for _, r := range all {
		if !OwnsTable(r.Table) && r.Priority > 1 {
			priority = min(priority, r.Priority-1)
		}
	}
	for _, mark := range marks {
		if slices.ContainsFunc(all, func(r netlink.Rule) bool { return r.Table == mark && r.Priority == priority }) {
			continue
		}
		r := netlink.NewRule()
		r.Family, r.Priority, r.Mark, r.Table = family, priority, uint32(mark), mark
		r.Protocol = unix.RTPROT_KERNEL // systemd-networkd removes all others
		if err := netlink.RuleAdd(r); err != nil {
			return fmt.Errorf("add routing rule: %w", err)
		}
	}
	for _, r := range all {
		if OwnsTable(r.Table) && (r.Priority != priority || !slices.Contains(marks, r.Table)) {
			if err := netlink.RuleDel(&r); err != nil {
				return fmt.Errorf("remove routing rule: %w", err)
			}
		}
	}
	return nil
}
