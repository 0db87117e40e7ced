// Package lanlink gives a pod an interface of its own on a LAN, by macvlan or ipvlan, and finds out whether the LAN
// reaches it. Routes, and when a pod may have its address, are left to package network. See docs/design/lan.md.
package lanlink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/network/announce"
	"github.com/rundigitalplatform/rookery/network/sysctl"
)

// Link is a pod's interface. It is not for concurrent use.
type Link struct {
	podoptions.LAN
	// Parent is the machine's device that carries it.
	Parent netlink.Link

	pod      *Namespace
	index    int
	wireless bool
	// endPromiscuous is nil unless the parent is wireless.
	endPromiscuous func() error
}

// Plug creates an interface and gives it its addresses, unless another machine answers for one. It adopts one that
// is there, so that the pod's sockets stay bound to it. What a user has to mend is a [*podoptions.LANFault].
func Plug(ctx context.Context, pod *Namespace, lan podoptions.LAN, devices podoptions.LANDevices) (*Link, error) {
	l := &Link{LAN: lan, pod: pod}
	if err := l.findParent(devices); err != nil {
		return nil, err
	}
	link, err := l.adopt()
	switch {
	case err != nil:
	case link == nil:
		link, err = l.create(ctx)
	case !isUp(link): // it has been fenced
		err = l.checkVacant(ctx, l.parentsRivals)
	}
	if err == nil {
		err = l.configure(link)
	}
	if err == nil && l.wireless {
		l.endPromiscuous, err = announce.Promiscuous(l.Parent)
	}
	if err != nil {
		return nil, err
	}
	return l, nil
}

// Close leaves the interface as it is.
func (l *Link) Close() error {
	if l.endPromiscuous == nil {
		return nil
	}
	return l.endPromiscuous()
}

// Index is the interface's in the pod.
func (l *Link) Index() int { return l.index }

// Up tells whether the interface is still there, and up.
func (l *Link) Up() bool {
	link, err := l.pod.LinkByIndex(l.index)
	return err == nil && isUp(link)
}

// Announce tells the LAN's switches and machines where the addresses are now.
func (l *Link) Announce() error {
	return l.inPod(func(link netlink.Link) error { return announce.Announce(link, l.Addrs()) })
}

func (l *Link) inPod(do func(netlink.Link) error) error {
	link, err := l.pod.LinkByIndex(l.index)
	if err != nil {
		return fmt.Errorf("find %s in the pod: %w", l.Interface, err)
	}
	return l.pod.Do(func() error { return do(link) })
}

func isUp(link netlink.Link) bool { return link.Attrs().Flags&net.FlagUp != 0 }

// adopt returns the interface if the pod has it on the parent; nil: it has to be created.
func (l *Link) adopt() (netlink.Link, error) {
	link, err := l.pod.LinkByName(l.Interface)
	switch {
	case errors.As(err, &netlink.LinkNotFoundError{}):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("find %s in the pod: %w", l.Interface, err)
	case link.Type() == "veth": // the pod network's, from a time when this one was withheld; it is made anew
	case !isChild(link):
		return nil, l.fault("the pod has another "+l.Interface, "restart it")
	case link.Attrs().ParentIndex == l.Parent.Attrs().Index,
		isChild(l.Parent) && link.Attrs().ParentIndex == l.Parent.Attrs().ParentIndex: // the kernel does not stack them
		return link, nil
	}
	return nil, l.pod.remove(l.Interface)
}

func isChild(link netlink.Link) bool { return link.Type() == "macvlan" || link.Type() == "ipvlan" }

// newName is that of an interface until its addresses are known to be free. The machine may have its final one.
const newName = "rookery-new"

// create makes the interface, and leaves it down. It probes under a random MAC address, since a former holder that
// still runs has the final one, and would not be heard.
func (l *Link) create(ctx context.Context) (_ netlink.Link, err error) {
	defer func() { err = errors.Join(err, l.pod.remove(newName)) }()
	link, err := l.addNew()
	if err != nil {
		return nil, err
	}
	if err := l.checkVacant(ctx, l.rivals); err != nil {
		return nil, err
	}
	err = l.pod.LinkSetDown(link)
	if err == nil && link.Type() == "macvlan" {
		err = l.pod.LinkSetHardwareAddr(link, l.mac())
	}
	if err == nil {
		err = l.pod.LinkSetName(link, l.Interface)
	}
	if err != nil {
		return nil, fmt.Errorf("create %s in the pod: %w", l.Interface, err)
	}
	return link, nil
}

// addNew makes the interface under newName, up and without any address.
func (l *Link) addNew() (netlink.Link, error) {
	if err := errors.Join(l.pod.remove(newName), l.add()); err != nil {
		return nil, err
	}
	link, err := l.pod.LinkByName(newName)
	if err == nil {
		err = cmp.Or(l.pod.Do(func() error { return setIPv6(newName, false) }), l.pod.LinkSetUp(link))
	}
	if err != nil {
		return nil, fmt.Errorf("create %s in the pod: %w", l.Interface, err)
	}
	l.index = link.Attrs().Index
	return link, nil
}

// add takes the other kind if the kernel lacks the better one, or the parent has children of the other already.
// An access point drops frames with other MAC addresses than its client's.
func (l *Link) add() error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.ParentIndex, attrs.Namespace = newName, l.Parent.Attrs().Index, netlink.NsFd(l.pod.file.Fd())
	var better, other netlink.Link = &netlink.Macvlan{LinkAttrs: attrs, Mode: netlink.MACVLAN_MODE_BRIDGE},
		&netlink.IPVlan{LinkAttrs: attrs, Mode: netlink.IPVLAN_MODE_L2}
	if l.IPVLAN || l.wireless {
		better, other = other, better
	}
	err := netlink.LinkAdd(better)
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EBUSY) {
		err = netlink.LinkAdd(other)
	}
	if errors.Is(err, unix.EOPNOTSUPP) {
		return l.fault("the machine's kernel has neither macvlan nor ipvlan", "install its modules, or reboot if it was updated")
	} else if err != nil {
		return fmt.Errorf("create %s on the device %s: %w", l.Interface, l.Parent.Attrs().Name, err)
	}
	return nil
}

// mac is the same on every machine, so that clients and routers notice no failover.
func (l *Link) mac() net.HardwareAddr {
	if mac, err := net.ParseMAC(l.MAC); err == nil {
		return mac
	}
	addr := l.Addresses[0].Addr().AsSlice()
	return append(net.HardwareAddr{0x0a, 0x52}, addr[len(addr)-4:]...)
}

func (l *Link) configure(link netlink.Link) error {
	l.index = link.Attrs().Index
	ipv6 := l.IPv6 || l.Addresses[0].Addr().Is6() || len(l.Addresses) > 1
	var err error
	if !isUp(link) { // else the pod may have its own settings
		err = l.pod.Do(func() error { return setIPv6(l.Interface, ipv6) })
	}
	if err == nil {
		err = l.pod.LinkSetUp(link)
	}
	for _, address := range l.Addresses {
		if err == nil {
			err = l.pod.AddrReplace(link, &netlink.Addr{IPNet: ipNet(address), Flags: unix.IFA_F_NODAD})
		}
	}
	if err != nil {
		return fmt.Errorf("configure %s in the pod: %w", l.Interface, err)
	}
	return nil
}

func ipNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

// setIPv6 acts in the caller's namespace. A kernel without IPv6 has it off.
func setIPv6(device string, on bool) error {
	name := "net/ipv6/conf/" + device + "/disable_ipv6"
	if on {
		return sysctl.Set(name, "0")
	}
	if err := sysctl.Set(name, "1"); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// fault is one of the interface as a whole.
func (l *Link) fault(what, do string) *podoptions.LANFault {
	return &podoptions.LANFault{Address: l.Addresses[0].Addr(), What: what, Do: do}
}
