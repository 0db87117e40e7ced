package podoptions

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// MaxLANs bounds [Sandbox.LANs].
const MaxLANs = 8

// LAN is a pod's own interface on a network of its machine, as in Docker's macvlan and ipvlan networks.
type LAN struct {
	// Interface is its name in the pod. That of the pod network is the first of eth0, eth1 and so on which is free.
	Interface string `json:"interface"`
	// Addresses have the length of their subnets. There is one, or one of each IP family. No two pods get the same.
	Addresses []netip.Prefix `json:"addresses"`
	// Gateways take the pod's default routes. With NoDefaultRoute they get only what is sent from Addresses.
	Gateways       []netip.Addr `json:"gateways,omitempty"`
	NoDefaultRoute bool         `json:"noDefaultRoute,omitempty"`
	// Parent is the device of a machine that has no address in the subnet, such as eth1, or eth0.20 for a VLAN.
	// Without it the pod runs only on machines that have one.
	Parent string `json:"parent,omitempty"`
	// Network is the name under which a Compose project has declared the LAN, for those that have it as external.
	Network string `json:"network,omitempty"`
	// MAC replaces the hardware address that is derived from the first address.
	MAC string `json:"mac,omitempty"`
	// IPVLAN prefers to share the machine's hardware address, as on Wi-Fi.
	IPVLAN bool `json:"ipvlan,omitempty"`
	// IPv6 takes addresses from the LAN's routers. An IPv6 address among Addresses implies it.
	IPv6 bool `json:"ipv6,omitempty"`
}

// LANs returns the [Sandbox.LANs] of a pod. It costs little for a pod without any.
func LANs(annotations map[string]string) []LAN {
	if !strings.Contains(annotations[Annotation], `"lans"`) {
		return nil
	}
	options, _ := Of(annotations) // no pod with invalid ones runs
	return options.LANs
}

// LANAddresses returns the addresses of all of a pod's [LANs].
func LANAddresses(annotations map[string]string) (all []netip.Addr) {
	for _, lan := range LANs(annotations) {
		all = append(all, lan.Addrs()...)
	}
	return all
}

// Addrs are the addresses without their subnets.
func (l LAN) Addrs() (all []netip.Addr) {
	for _, address := range l.Addresses {
		all = append(all, address.Addr())
	}
	return all
}

// DefaultGateways are those that take the pod's default routes.
func (l LAN) DefaultGateways() []netip.Addr {
	if l.NoDefaultRoute {
		return nil
	}
	return l.Gateways
}

// Subnet is that of the first address; zero: there is none.
func (l LAN) Subnet() netip.Prefix {
	if len(l.Addresses) == 0 {
		return netip.Prefix{}
	}
	return l.Addresses[0].Masked()
}

// LANFault is why an address of a [LAN] does not work, and its cure, in the user's words.
type LANFault struct {
	Address  netip.Addr
	What, Do string
}

func (f *LANFault) Error() string { return f.What + ": " + f.Do }

func (s Sandbox) validateLANs(path *field.Path, pod *v1.PodSpec) field.ErrorList {
	f := faults{path: path}
	f.require(len(s.LANs) <= MaxLANs, "lans", len(s.LANs), fmt.Sprintf("must be at most %d", MaxLANs))
	f.require(len(s.LANs) == 0 || !pod.HostNetwork && len(s.NetworkOf) == 0, "lans", len(s.LANs),
		"cannot be set with hostNetwork or networkOf")
	routed := map[bool]bool{} // by whether it is IPv4
	for i, lan := range s.LANs {
		own := faults{path: path.Child("lans").Index(i)}
		for _, gateway := range lan.DefaultGateways() {
			own.require(!routed[gateway.Is4()], "gateways", gateway.String(), "must be the only default route of its IP family")
			routed[gateway.Is4()] = true
		}
		for _, before := range s.LANs[:i] {
			own.require(before.Interface != lan.Interface, "interface", lan.Interface, "must be unique")
			own.require(!slices.ContainsFunc(before.Addrs(), lan.has), "addresses", lan.Addrs(), "must be unique")
		}
		f.list = slices.Concat(f.list, own.list, lan.Validate(own.path))
	}
	return f.list
}

func (l LAN) has(addr netip.Addr) bool { return slices.Contains(l.Addrs(), addr) }

// Validate says what is wrong with one interface. path may be nil.
func (l LAN) Validate(path *field.Path) field.ErrorList {
	const deviceName = "must be the name of a device: at most 15 letters, digits, hyphens, underscores and dots"
	f := faults{path: path}
	f.require(isDeviceName(l.Interface) && l.Interface != "lo", "interface", l.Interface, deviceName)
	f.require(l.Parent == "" || isDeviceName(l.Parent), "parent", l.Parent, deviceName)
	mac, err := net.ParseMAC(cmp.Or(l.MAC, "02:00:00:00:00:00"))
	f.require(err == nil && len(mac) == 6 && mac[0]&1 == 0 && slices.Max(mac) > 0, "mac", l.MAC,
		"must be the MAC address of one machine: not zero, and with an even first byte, such as 02:42:c0:a8:01:35")
	oneEach := len(l.Addresses) == 1 || len(l.Addresses) == 2 && l.Addresses[0].Addr().Is4() != l.Addresses[1].Addr().Is4()
	f.require(oneEach, "addresses", l.Addrs(), "must be one address, or one of each IP family")
	for _, address := range l.Addresses {
		f.require(IsHostIn(address, address.Addr()), "addresses", address.String(),
			"must be the address of a host in its subnet, such as 192.168.1.53/24")
	}
	for _, gateway := range l.Gateways {
		inSubnet := slices.ContainsFunc(l.Addresses, func(subnet netip.Prefix) bool {
			return IsHostIn(subnet, gateway) || subnet.Addr().Is6() && gateway.Is6() && gateway.IsLinkLocalUnicast()
		})
		f.require(inSubnet && !l.has(gateway) && gateway.Zone() == "", "gateways", gateway.String(),
			"must be another address in the same subnet")
	}
	return f.list
}

// IsHostIn tells whether an address is in a subnet, and is neither its name nor its broadcast address.
func IsHostIn(subnet netip.Prefix, addr netip.Addr) bool {
	return subnet.Bits() > 0 && subnet.Contains(addr) && addr.IsGlobalUnicast() && !addr.Is4In6() &&
		addr != subnet.Masked().Addr() && (addr.Is6() || subnet.Contains(addr.Next()))
}

func isDeviceName(name string) bool {
	return matches(`[a-zA-Z0-9_][a-zA-Z0-9_.-]{0,14}`, name) && name != "all" && name != "default"
}
