package announce

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/network/overlay"
)

// Parents lists the machine's devices that are connected to a LAN: wired ones first, then the one with the peer's
// address. Those that lead only to the machine's own containers and virtual machines are left out.
func Parents(peer netip.Addr) (all []podoptions.LANDevice, err error) {
	links, err := overlay.Dump(netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list devices: %w", err)
	}
	for _, link := range links {
		if !connected(link) || link.Attrs().MasterIndex != 0 || link.Type() == "tuntap" || ours(link) {
			continue
		}
		d, err := describe(link)
		if err != nil {
			return nil, err
		}
		if link.Type() != "bridge" || d.SubnetWith(peer).IsValid() || hasUplink(link, links) {
			all = append(all, d)
		}
	}
	rank := func(d podoptions.LANDevice) (rank int) {
		if d.Wireless {
			rank += 2
		}
		if !d.SubnetWith(peer).IsValid() {
			rank++
		}
		return rank
	}
	slices.SortFunc(all, func(a, b podoptions.LANDevice) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Name, b.Name))
	})
	return all, nil
}

// ours tells the devices of the pod network.
func ours(link netlink.Link) bool {
	name := link.Attrs().Name
	return strings.HasPrefix(name, "rookery") || link.Type() == "veth" && strings.HasPrefix(name, "rk")
}

func hasUplink(bridge netlink.Link, all []netlink.Link) bool {
	return slices.ContainsFunc(all, func(port netlink.Link) bool {
		return port.Attrs().MasterIndex == bridge.Attrs().Index && port.Type() != "veth" && port.Type() != "tuntap"
	})
}

func describe(link netlink.Link) (podoptions.LANDevice, error) {
	d := podoptions.LANDevice{Name: link.Attrs().Name, Wireless: wireless(link)}
	routes, err := routesOf(link)
	for _, r := range routes {
		gateway, _ := netip.AddrFromSlice(r.Gw.To4())
		if subnet := subnetOf(r); subnet.Addr().IsGlobalUnicast() {
			d.Subnets = append(d.Subnets, subnet)
		} else if gateway.IsValid() && (r.Dst == nil || networkOf(netlink.Addr{IPNet: r.Dst}).Bits() == 0) {
			d.Gateways = append(d.Gateways, gateway)
		}
	}
	slices.SortFunc(d.Subnets, netip.Prefix.Compare)
	d.Subnets, d.Gateways = slices.Compact(d.Subnets), slices.Compact(d.Gateways)
	return d, err
}
