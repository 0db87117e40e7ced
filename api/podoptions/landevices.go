package podoptions

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	v1 "k8s.io/api/core/v1"
)

// LANDevicesAnnotation is on the Node of a peer that knows [Sandbox.LANs], and holds its [LANDevices] as JSON.
const LANDevicesAnnotation = "rookery.io/lan-devices"

// LANDevices are those of a machine that can be the parent of a [LAN].
type LANDevices struct {
	// Devices are connected, and in the order of preference.
	Devices []LANDevice `json:"devices,omitempty"`
	// Withheld: the peer rehearses a restore. It takes any pod, and runs it without these interfaces.
	Withheld bool `json:"withheld,omitempty"`
}

// LANDevice is an Ethernet or Wi-Fi device.
type LANDevice struct {
	Name string `json:"name"`
	// Subnets are those that it leads to without a router, and Gateways the routers of its IPv4 default routes.
	Subnets  []netip.Prefix `json:"subnets,omitempty"`
	Gateways []netip.Addr   `json:"gateways,omitempty"`
	Wireless bool           `json:"wireless,omitempty"`
}

// LANDevicesOf returns those of a Node; known is false until its peer has reported them.
func LANDevicesOf(node *v1.Node) (all LANDevices, known bool) {
	err := json.Unmarshal([]byte(node.Annotations[LANDevicesAnnotation]), &all)
	return all, err == nil
}

// SubnetWith returns the device's subnet that has an address; zero: none has.
func (d LANDevice) SubnetWith(addr netip.Addr) netip.Prefix {
	if i := slices.IndexFunc(d.Subnets, func(subnet netip.Prefix) bool { return subnet.Contains(addr) }); i >= 0 {
		return d.Subnets[i]
	}
	return netip.Prefix{}
}

// Parent returns the device that carries an interface: the one in its subnet, or else the one that it names. vlan is
// not 0 if that VLAN of the device has yet to be created. The error reads after the machine's name.
func (all LANDevices) Parent(lan LAN) (parent LANDevice, vlan int, err error) {
	for _, d := range all.Devices {
		if slices.ContainsFunc(lan.Addrs(), func(addr netip.Addr) bool { return d.SubnetWith(addr).IsValid() }) {
			return d, 0, nil
		}
	}
	if i := all.index(lan.Parent); i >= 0 {
		return all.Devices[i], 0, nil
	}
	trunk, vlan := SplitVLAN(lan.Parent)
	if i := all.index(trunk); i >= 0 {
		return all.Devices[i], vlan, nil
	}
	if lan.Parent != "" {
		return parent, 0, fmt.Errorf("is not on the LAN %s, and has no connected device %s", lan.Subnet(), trunk)
	}
	return parent, 0, fmt.Errorf("is not on the LAN %s", lan.Subnet())
}

func (all LANDevices) index(name string) int {
	return slices.IndexFunc(all.Devices, func(d LANDevice) bool { return d.Name == name })
}

// SplitVLAN reads a name such as eth0.20, as Docker does. Any other is returned as it is, with 0.
func SplitVLAN(name string) (trunk string, vlan int) {
	trunk, number, _ := strings.Cut(name, ".")
	if vlan, err := strconv.Atoi(number); err == nil && vlan >= 1 && vlan <= 4094 {
		return trunk, vlan
	}
	return name, 0
}
