package announce

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/sitewire"
)

// wireless tells whether a device is Wi-Fi. To netlink's list of devices it is Ethernet like any other.
func wireless(link netlink.Link) bool {
	return slices.ContainsFunc([]string{"phy80211", "wireless"}, func(entry string) bool {
		_, err := os.Stat(filepath.Join("/sys/class/net", link.Attrs().Name, entry))
		return err == nil
	})
}

func (d *devices) mediumOf(device int) sitewire.Medium {
	if d.radios[device] != nil {
		return sitewire.Wireless
	}
	return sitewire.Wired
}

// medium is that of the LAN with the addresses of Services. Other LANs are opened only if they have such addresses.
func (d *devices) medium() sitewire.Medium {
	if len(d.lans) > 0 {
		return d.mediumOf(d.lans[0].device)
	}
	return d.mediumOf(d.main.Attrs().Index)
}

// radio is a wireless device. Its firmware may answer ARP and neighbour discovery for the device's own addresses, and
// drop all other questions. That of a Raspberry Pi passes them on only in promiscuous mode.
type radio struct {
	device int
	socket *os.File // keeps the device promiscuous, and reads nothing; nil: it is not
}

// setPromiscuous leaves the mode to the kernel's count of users, which also ends it if the daemon dies.
func (r *radio) setPromiscuous(on bool) error {
	if on == (r.socket != nil) {
		return nil
	}
	if !on {
		defer func() { r.socket = nil }()
		return r.socket.Close()
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open packet socket: %w", err)
	}
	mode := &unix.PacketMreq{Ifindex: int32(r.device), Type: unix.PACKET_MR_PROMISC}
	if err := unix.SetsockoptPacketMreq(fd, unix.SOL_PACKET, unix.PACKET_ADD_MEMBERSHIP, mode); err != nil {
		return errors.Join(fmt.Errorf("make wireless device %d promiscuous: %w", r.device, err), unix.Close(fd))
	}
	r.socket = os.NewFile(uintptr(fd), "promiscuous")
	return nil
}
