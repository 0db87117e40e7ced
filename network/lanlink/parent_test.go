package lanlink

import (
	"testing"

	"github.com/vishvananda/netlink"
)

func TestAVLANIsFoundUnderAnyName(t *testing.T) {
	vlan := func(name string, trunk, id, bridge int, protocol netlink.VlanProtocol) netlink.Link {
		attrs := netlink.LinkAttrs{Name: name, Index: 100 + id, ParentIndex: trunk, MasterIndex: bridge}
		return &netlink.Vlan{LinkAttrs: attrs, VlanId: id, VlanProtocol: protocol}
	}
	trunk := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "eth0", Index: 2}}
	links := []netlink.Link{
		trunk, &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "br30", Index: 4}},
		vlan("iot", 2, 20, 0, netlink.VLAN_PROTOCOL_8021Q), vlan("guests", 2, 30, 4, netlink.VLAN_PROTOCOL_8021Q),
		vlan("eth1.40", 3, 40, 0, netlink.VLAN_PROTOCOL_8021Q), vlan("provider", 2, 50, 0, netlink.VLAN_PROTOCOL_8021AD),
	}
	for id, want := range map[int]string{20: "iot", 30: "br30", 40: "", 50: "", 60: ""} {
		got := ""
		if link := findVLAN(links, trunk, id); link != nil {
			got = link.Attrs().Name
		}
		if got != want {
			t.Errorf("VLAN %d of eth0 is %q, want %q", id, got, want)
		}
	}
}
