package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/network/clienttunnel"
	"github.com/rundigitalplatform/rookery/network/overlay"
)

const (
	// mainPriority is that of the kernel's routing rule for the main table.
	mainPriority = 32766
	// firstPriority leaves room before it for the local table and the client tunnel.
	firstPriority = 2
	// widestNetwork is the shortest prefix of a real network. VPNs make up a default route of shorter ones.
	widestNetwork = 8
)

// networks are the cluster's ranges of this family.
func (f Family) networks() []netip.Prefix { return []netip.Prefix{f.ClusterCIDR, f.ServiceCIDR} }

func netlinkFamily(p netip.Prefix) int { return nl.GetIPFamily(p.Addr().AsSlice()) }

// preferMainTable has packets for these networks, and no others, routed by the main table before other programs'
// routing rules see them: a VPN's table with a default route would take them all. A machine without such rules gets none.
func preferMainTable(family int, networks []netip.Prefix) error {
	all, err := overlay.Dump(func() ([]netlink.Rule, error) { return netlink.RuleList(family) })
	if errors.Is(err, unix.EAFNOSUPPORT) || errors.Is(err, unix.EOPNOTSUPP) { // this kernel has no rules
		return nil
	} else if err != nil {
		return fmt.Errorf("list routing rules: %w", err)
	}
	var stale []netlink.Rule
	foreign := mainPriority
	for _, r := range all {
		if r.Table == unix.RT_TABLE_MAIN && r.Dst != nil && r.Protocol == unix.RTPROT_KERNEL {
			stale = append(stale, r)
		} else if r.Priority > firstPriority && !clienttunnel.OwnsTable(r.Table) {
			foreign = min(foreign, r.Priority)
		}
	}
	if foreign == mainPriority {
		networks = nil
	}
	for _, to := range networks {
		want := netlink.NewRule()
		want.Family, want.Priority, want.Dst, want.Table = family, foreign-1, prefix(to), unix.RT_TABLE_MAIN
		want.Protocol = unix.RTPROT_KERNEL // systemd-networkd removes all others
		same := func(r netlink.Rule) bool { return r.Priority == want.Priority && r.Dst.String() == want.Dst.String() }
		if slices.ContainsFunc(stale, same) {
			stale = slices.DeleteFunc(stale, same)
		} else if err := netlink.RuleAdd(want); err != nil {
			return fmt.Errorf("add a routing rule for %s: %w", to, err)
		}
	}
	for _, r := range stale {
		if err := netlink.RuleDel(&r); err != nil {
			return fmt.Errorf("remove the routing rule for %s: %w", r.Dst, err)
		}
	}
	return nil
}

// CheckRoutes looks for other programs' routes, in any table, that overlap the cluster's pod and Service networks.
// Default routes do not count. Nothing is changed.
func CheckRoutes(networks []netip.Prefix) Feature {
	found, err := overlaps(networks, true)
	switch {
	case err != nil:
		return Feature{Name: "routes", Detail: oneLine(err), Cure: "see whether `ip route show table all` works"}
	case found != "":
		return Feature{Name: "routes", Detail: found, Cure: overlapCure}
	}
	return Feature{Name: "routes", OK: true, Detail: "no other program's route overlaps the pod or Service network"}
}

const overlapCure = "remove the route, or give its network (a VPN, a Docker network, a hotspot) other addresses; " +
	"a new cluster can avoid them with pod-cidr and service-cidr"

// Overlaps names other programs' routes into the pod or Service network, as of the last repair. Both texts are empty
// if there is none.
func (p *Prober) Overlaps() (what, cure string) {
	if found := p.overlaps.Load(); found != nil && *found != "" {
		return *found, overlapCure
	}
	return "", ""
}

// overlaps describes other programs' routes into the networks; "": there are none. wider includes routes that contain
// a network, which do pods no harm.
func overlaps(networks []netip.Prefix, wider bool) (string, error) {
	routes, err := overlay.Dump(func() ([]netlink.Route, error) {
		return netlink.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
	})
	if err != nil {
		return "", fmt.Errorf("list routes: %w", err)
	}
	var found []string
	for _, r := range routes {
		to, foreign := foreignDestination(r)
		i := slices.IndexFunc(networks, to.Overlaps)
		switch {
		case !foreign || i < 0 || strings.HasPrefix(deviceOf(r), "rookery"): // the kernel adds routes for our addresses
		case to.Bits() >= networks[i].Bits():
			found = append(found, fmt.Sprintf("the route %s overlaps the cluster's network %s, "+
				"so pods or machines with these addresses are not reached", describe(r), networks[i]))
		case wider && r.Type == unix.RTN_UNICAST:
			found = append(found, fmt.Sprintf("the route %s overlaps the cluster's network %s: "+
				"pods work, but other machines in %[2]s are not reached", describe(r), networks[i]))
		}
	}
	const named = 3
	if len(found) > named {
		found = append(found[:named], fmt.Sprintf("and %d more", len(found)-named))
	}
	return strings.Join(found, "; "), nil
}

// foreignDestination is the network that a route leads to; false: the route is ours, a default, or takes no packets.
func foreignDestination(r netlink.Route) (netip.Prefix, bool) {
	if r.Dst == nil || r.Protocol == overlay.PeerRoutes || r.Protocol == localRoutes || clienttunnel.OwnsTable(r.Table) ||
		r.Table == unix.RT_TABLE_LOCAL || r.Type == unix.RTN_THROW {
		return netip.Prefix{}, false
	}
	addr, ok := netip.AddrFromSlice(r.Dst.IP)
	bits, _ := r.Dst.Mask.Size()
	return netip.PrefixFrom(addr.Unmap(), bits), ok && bits >= widestNetwork
}

// deviceOf is "" for a route without a device, or whose device has just gone.
func deviceOf(r netlink.Route) string {
	if device, err := net.InterfaceByIndex(r.LinkIndex); err == nil {
		return device.Name
	}
	return ""
}

// describe writes a route as `ip route del` takes it.
func describe(r netlink.Route) string {
	text := r.Dst.String()
	if r.Gw != nil {
		text += " via " + r.Gw.String()
	}
	if device := deviceOf(r); device != "" {
		text += " dev " + device
	}
	if r.Table != unix.RT_TABLE_MAIN {
		text += fmt.Sprint(" table ", r.Table)
	}
	return "`" + text + "`"
}
