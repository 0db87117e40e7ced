package clienttunnel

import (
	"errors"
	"fmt"
	"net"

	"github.com/vishvananda/netlink"

	"github.com/rundigitalplatform/rookery/network/overlay"
	"github.com/rundigitalplatform/rookery/network/sysctl"
)

// Open brings the device, the routes and the routing rules to what they should be. It writes only what differs.
func (t Tunnel) Open() error {
	link, err := t.device()
	if err != nil {
		return err
	}
	if err := t.configure(link); err != nil {
		return fmt.Errorf("configure device %s: %w", Device, err)
	}
	marks := []int{EntryMark}
	for _, p := range t.Peers {
		marks = append(marks, p.mark())
	}
	for i, own := range t.Self {
		if err := errors.Join(t.route(link.Attrs().Index, i), setRules(familyOf(own), marks)); err != nil {
			return err
		}
	}
	return nil
}

// Remove takes away what Open has made, also in an earlier process. Idempotent.
func Remove() error {
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		have, _, err := listRoutes(family)
		if err != nil {
			return err
		}
		if len(have) == 0 { // so the kernel need not have routing rules
			continue
		}
		if err := errors.Join(setRules(family, nil), deleteRoutes(have)); err != nil {
			return err
		}
	}
	return overlay.DeleteLink(Device)
}

// device finds or makes the device. Its hardware address stays random: see frameAddress.
func (t Tunnel) device() (netlink.Link, error) {
	want := &netlink.Vxlan{
		LinkAttrs: netlink.LinkAttrs{Name: Device, TxQLen: -1}, VxlanId: port, SrcAddr: t.Self.end().AsSlice(),
		Port: port, PortLow: firstSourcePort, PortHigh: lastSourcePort,
	}
	link, err := netlink.LinkByName(Device)
	if err != nil && !errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil, fmt.Errorf("find device %s: %w", Device, err)
	}
	if have, ok := link.(*netlink.Vxlan); ok && have.SrcAddr.Equal(want.SrcAddr) {
		return link, nil
	}
	if err := errors.Join(overlay.DeleteLink(Device), netlink.LinkAdd(want)); err != nil {
		return nil, fmt.Errorf("create device %s: %w; load the kernel module: modprobe vxlan", Device, err)
	}
	return want, nil
}

func (t Tunnel) configure(link netlink.Link) error {
	own := t.Self.end()
	errs := []error{sysctl.Device(Device, len(t.Self) > 1 || own.Is6())}
	// A client's address has a route here only by its mark, and may be one of this machine's.
	for name, value := range map[string]string{"src_valid_mark": "1", "accept_local": "1", "rp_filter": "2"} {
		errs = append(errs, sysctl.Set("net/ipv4/conf/"+Device+"/"+name, value))
	}
	if mtu := max(t.room(t.MTU), overlay.MinIPv6); link.Attrs().MTU != mtu {
		errs = append(errs, netlink.LinkSetMTU(link, mtu))
	}
	if link.Attrs().Flags&net.FlagUp == 0 {
		if own.Is4() { // rp_filter is never loose on a device without an address
			errs = append(errs, netlink.AddrReplace(link, &netlink.Addr{IPNet: netlink.NewIPNet(own.AsSlice())}))
		}
		if err := netlink.LinkSetUp(link); err != nil {
			errs = append(errs, fmt.Errorf("listen at %d/udp: %w", port, err))
		}
	}
	return errors.Join(errs...)
}

// room is what the tunnel leaves of an MTU of the pod network.
func (t Tunnel) room(mtu int) int { return overlay.Room("vxlan", mtu, t.Self.end()) }
