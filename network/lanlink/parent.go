package lanlink

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/network/overlay"
)

// vlanAlias marks the VLAN devices that were created here.
const vlanAlias = "created by Rookery"

// IsOwnVLAN tells a VLAN device that [Plug] has created. It stays for the next pod.
func IsOwnVLAN(link netlink.Link) bool {
	return link.Type() == "vlan" && link.Attrs().Alias == vlanAlias
}

func (l *Link) findParent(devices podoptions.LANDevices) error {
	device, vlan, err := devices.Parent(l.LAN)
	if err != nil {
		return l.fault("this machine "+err.Error(), "connect it, or move the pod with `rookery drain`")
	}
	l.wireless = device.Wireless
	if l.Parent, err = netlink.LinkByName(device.Name); err != nil {
		return fmt.Errorf("find the device %s: %w", device.Name, err)
	}
	if vlan == 0 {
		return nil
	}
	links, err := overlay.Dump(netlink.LinkList)
	if err != nil {
		return fmt.Errorf("list devices: %w", err)
	}
	existing := findVLAN(links, l.Parent, vlan)
	if existing == nil {
		return l.addVLAN(vlan)
	}
	l.Parent = existing
	if err := netlink.LinkSetUp(existing); err != nil {
		return fmt.Errorf("bring up the device %s: %w", existing.Attrs().Name, err)
	}
	return nil
}

// findVLAN returns the device that carries a VLAN of the trunk under any name, or nil. The kernel allows only one.
// If that device is a bridge's port, it is the bridge: a port takes no macvlan.
func findVLAN(links []netlink.Link, trunk netlink.Link, id int) netlink.Link {
	i := slices.IndexFunc(links, func(link netlink.Link) bool {
		vlan, ok := link.(*netlink.Vlan)
		return ok && vlan.VlanId == id && vlan.ParentIndex == trunk.Attrs().Index &&
			vlan.VlanProtocol != netlink.VLAN_PROTOCOL_8021AD
	})
	if i < 0 {
		return nil
	}
	for _, link := range links {
		if link.Attrs().Index == links[i].Attrs().MasterIndex && link.Type() == "bridge" {
			return link
		}
	}
	return links[i]
}

// addVLAN makes the parent one of its VLANs. The machine itself takes no address there.
func (l *Link) addVLAN(id int) error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.ParentIndex = l.LAN.Parent, l.Parent.Attrs().Index
	vlan := &netlink.Vlan{LinkAttrs: attrs, VlanId: id}
	err := netlink.LinkAdd(vlan)
	switch {
	case errors.Is(err, unix.EOPNOTSUPP):
		return l.fault("the machine's kernel has no VLANs", "install its module 8021q, or reboot if it was updated")
	case errors.Is(err, unix.EEXIST): // it was created for another pod just now
		err = nil
	case err == nil:
		err = errors.Join(netlink.LinkSetAlias(vlan, vlanAlias), setIPv6(attrs.Name, false))
	}
	if err == nil {
		l.Parent, err = netlink.LinkByName(attrs.Name)
	}
	if err == nil {
		err = netlink.LinkSetUp(l.Parent)
	}
	if err != nil {
		return fmt.Errorf("create the device %s: %w", attrs.Name, err)
	}
	return nil
}

// Machine returns the IPv4 addresses that the parent has in the interface's subnet. The kernel passes no frames
// between the two.
func (l *Link) Machine() (all []netip.Addr, err error) {
	addrs, err := overlay.Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(l.Parent, netlink.FAMILY_V4) })
	if err != nil {
		return nil, fmt.Errorf("list the addresses of %s: %w", l.Parent.Attrs().Name, err)
	}
	for _, a := range addrs {
		if addr, _ := netip.AddrFromSlice(a.IP.To4()); l.IPv4().Contains(addr) {
			all = append(all, addr)
		}
	}
	return all, nil
}

// IPv4 is the interface's address of that family; zero: it has none.
func (l *Link) IPv4() netip.Prefix {
	for _, address := range l.Addresses {
		if address.Addr().Is4() {
			return address
		}
	}
	return netip.Prefix{}
}
