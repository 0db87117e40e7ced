package translate

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// attachLANs gives a pod an interface for each of its macvlan and ipvlan networks.
func (t *translation) attachLANs(p *pod) {
	s := p.services[0]
	keys := s.NetworksByPriority()
	if !slices.ContainsFunc(keys, func(key string) bool { return t.onLAN(s.ServiceConfig, key) }) {
		return
	}
	t.checkMayUseLAN(s)
	router, number, ordinary := t.defaultNetwork(s), 0, false
	for _, key := range keys {
		if t.onLAN(s.ServiceConfig, key) {
			t.attachLAN(s, key, fmt.Sprint("eth", number), key == router)
			number++
		} else if !ordinary { // they all share one interface
			number, ordinary = number+1, true
		}
	}
	if len(p.options.LANs) > podoptions.MaxLANs {
		t.refuse(s.key("networks"), "a service can be on at most %d macvlan and ipvlan networks", podoptions.MaxLANs)
		return
	}
	options := podoptions.Options{Sandbox: podoptions.Sandbox{LANs: p.options.LANs}}
	for _, err := range options.Validate(nil, &p.template.Spec) {
		t.refuse(s.key("networks"), "%q %s", fmt.Sprint(err.BadValue), err.Detail)
	}
}

func (t *translation) checkMayUseLAN(s *service) {
	path := s.key("networks")
	if t.confined() {
		t.refuse(path, "an address on the LAN takes an administrator, and the namespace %s enforces the Pod Security level "+
			"%q: use an ordinary network, or ask an administrator to change the label %s", t.plan.Namespace, t.site.PodSecurity,
			podoptions.EnforceLabel)
	}
	if s.pod.kind == kindDaemonSet || s.pod.replicas > 1 {
		t.refuse(cmp.Or(s.scaleKey(), s.key("deploy.mode")), "an address on the LAN belongs to one container: "+
			"write a service for each, or publish ports instead")
	}
}

// defaultNetwork is the one that has the default route, as in Docker: by gw_priority, then by name.
func (t *translation) defaultNetwork(s *service) string {
	keys := slices.DeleteFunc(s.NetworksByPriority(), func(key string) bool { return t.project.Networks[key].Internal })
	if len(keys) == 0 {
		return ""
	}
	return slices.MinFunc(keys, func(a, b string) int {
		return cmp.Or(cmp.Compare(s.settings(b).GatewayPriority, s.settings(a).GatewayPriority),
			cmp.Compare(t.dockerNetworkName(a), t.dockerNetworkName(b)))
	})
}

// settings are the service's on a network; zero: it has none.
func (s *service) settings(network string) types.ServiceNetworkConfig {
	return *cmp.Or(s.Networks[network], &types.ServiceNetworkConfig{})
}

func (t *translation) attachLAN(s *service, key, device string, routes bool) {
	n, settings, path := t.lanOf(s.ServiceConfig, key), s.settings(key), s.key("networks."+key)
	lan := podoptions.LAN{Interface: cmp.Or(settings.InterfaceName, device), MAC: settings.MacAddress, IPVLAN: n.ipvlan, IPv6: n.ipv6}
	if isLAN(t.project.Networks[key]) {
		lan.Network = t.dockerNetworkName(key)
	}
	if len(s.pod.options.LANs) == 0 {
		lan.MAC = cmp.Or(lan.MAC, s.MacAddress)
	}
	fixed := map[bool]string{true: settings.Ipv4Address, false: settings.Ipv6Address}
	for _, from := range n.pools {
		is4 := from.subnet.Addr().Is4()
		if addr := t.lanAddress(s, path, from, fixed[is4]); addr.IsValid() {
			lan.Addresses = append(lan.Addresses, netip.PrefixFrom(addr, from.subnet.Bits()))
			given := compose.LANAddress{Service: s.Name, Network: t.dockerNetworkName(key), Address: addr}
			if from.gateway.IsValid() && !t.project.Networks[key].Internal {
				given.Gateway, lan.Gateways, lan.NoDefaultRoute = from.gateway, append(lan.Gateways, from.gateway), !routes
			} else if is4 && routes && isLAN(t.project.Networks[key]) {
				t.warn(path, "has no route out of %s, because no peer knows its router: set gateway in the network's ipam", from.subnet)
			}
			t.plan.OnLAN = append(t.plan.OnLAN, given)
		}
		delete(fixed, is4)
	}
	if len(lan.Addresses) == 0 { // it has been refused
		return
	}
	for _, address := range fixed {
		if address != "" {
			t.warn(path, "%s is not applied: no subnet of its IP family is known for the network; write one under its ipam", address)
		}
	}
	s.pod.options.LANs = append(s.pod.options.LANs, t.placeOnLAN(s, key, lan, n.parent))
}

// lanAddress returns the fixed address if it is free. Without one, the service keeps what it has, or gets the first
// that is free. It is zero after a refusal.
func (t *translation) lanAddress(s *service, path string, from pool, fixed string) netip.Addr {
	if fixed != "" {
		addr, _ := netip.ParseAddr(fixed) // none is in no subnet
		if !podoptions.IsHostIn(from.subnet, addr) {
			t.refuse(path, "%q is not the address of a host in the network's subnet %s: correct one of the two", fixed, from.subnet)
		} else if holder := t.holderOf(addr, s, from); holder != "" {
			t.refuse(path, "%s belongs to %s: choose a free address, outside of the DHCP range", addr, holder)
		} else {
			return addr
		}
		return netip.Addr{}
	}
	free := func(addr netip.Addr) bool {
		return from.within.Contains(addr) && podoptions.IsHostIn(from.subnet, addr) && !slices.Contains(from.reserved, addr) &&
			t.holderOf(addr, s, from) == "" && !t.keptByOther(addr, s)
	}
	for _, lan := range t.site.LANs[t.plan.Namespace+"/"+s.pod.name] {
		if i := slices.IndexFunc(lan.Addrs(), free); i >= 0 {
			return lan.Addrs()[i]
		}
	}
	for addr := from.first(); from.within.Contains(addr); addr = addr.Next() {
		if free(addr) {
			t.note(path, "it gets %s, and keeps that while the project is up; %s chooses one", addr, from.key())
			return addr
		}
	}
	t.refuse(path, "no address of %s is free: widen the network's ip_range, or set %s", from.within, from.key())
	return netip.Addr{}
}

// holderOf names who else has an address; "": nobody is known to.
func (t *translation) holderOf(addr netip.Addr, s *service, from pool) string {
	if addr == from.gateway {
		return "the network's gateway"
	}
	for _, peer := range slices.Sorted(maps.Keys(t.site.Nodes)) {
		advertised := func(own v1.NodeAddress) bool { return own.Address == addr.String() }
		if slices.ContainsFunc(t.site.Nodes[peer].Status.Addresses, advertised) || slices.Contains(t.site.Ports[peer].Addresses, addr) {
			return "the peer " + peer
		}
	}
	all := t.project.AllServices()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		for key, on := range all[name].Networks {
			named := on != nil && (on.Ipv4Address == addr.String() || on.Ipv6Address == addr.String())
			if named && name != s.Name && t.onLAN(all[name], key) {
				return "the service " + name
			}
		}
	}
	if i := slices.IndexFunc(t.plan.OnLAN, func(given compose.LANAddress) bool { return given.Address == addr }); i >= 0 {
		return "the service " + t.plan.OnLAN[i].Service
	}
	for _, workload := range t.workloadsAt(addr) {
		if !strings.HasPrefix(workload, t.plan.Namespace+"/") { // the project's own are replaced, or are orphans
			return workload
		}
	}
	if mac, answers := t.site.Answering[addr]; mac != "" {
		return "the machine or container with the MAC address " + mac
	} else if answers {
		return "the site, or a Service of the type LoadBalancer"
	}
	return ""
}

// keptByOther tells an address that another workload of the project has now.
func (t *translation) keptByOther(addr netip.Addr, s *service) bool {
	return slices.ContainsFunc(t.workloadsAt(addr), func(workload string) bool { return workload != t.plan.Namespace+"/"+s.pod.name })
}

func (t *translation) workloadsAt(addr netip.Addr) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t.site.LANs)), func(workload string) bool {
		return !slices.ContainsFunc(t.site.LANs[workload], func(lan podoptions.LAN) bool { return slices.Contains(lan.Addrs(), addr) })
	})
}

// placeOnLAN keeps the pod to the peers that can have the interface. Machines name their devices differently, so the
// parent counts only if it is a VLAN, or no peer has an address in the subnet.
func (t *translation) placeOnLAN(s *service, key string, lan podoptions.LAN, parent string) podoptions.LAN {
	if _, vlan := podoptions.SplitVLAN(parent); vlan != 0 || len(t.peersWith(lan)) == 0 {
		lan.Parent = parent
	}
	switch peers := t.peersWith(lan); {
	case len(t.site.Nodes) == 0:
	case len(peers) == 0:
		t.refuse("networks."+key, "no peer has an address in %s, or a connected device %s: correct the subnet or the parent",
			lan.Subnet(), parent)
	default:
		if len(peers) < len(t.site.Nodes) {
			s.pod.restrict(peers, s.key("networks."+key))
		}
		t.warnOfOtherSubnet(key, lan, peers[0])
	}
	return lan
}

// warnOfOtherSubnet tells of a parent that is on another LAN than the files say, as after a change of the router.
func (t *translation) warnOfOtherSubnet(key string, lan podoptions.LAN, peer string) {
	devices, _ := podoptions.LANDevicesOf(t.site.Nodes[peer])
	parent, vlan, _ := devices.Parent(lan) // a peer that withholds it has none
	sameFamily := func(subnet netip.Prefix) bool { return subnet.Addr().Is4() == lan.Subnet().Addr().Is4() }
	if i := slices.IndexFunc(parent.Subnets, sameFamily); i >= 0 && vlan == 0 && !parent.SubnetWith(lan.Addrs()[0]).IsValid() {
		t.warn("networks."+key+".ipam", "the device %s of %s is in %s, whose clients will not reach %s: correct the subnet, "+
			"unless that LAN has both", parent.Name, peer, parent.Subnets[i], lan.Subnet())
	}
}

func (t *translation) peersWith(lan podoptions.LAN) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t.site.Nodes)), func(peer string) bool {
		devices, _ := podoptions.LANDevicesOf(t.site.Nodes[peer])
		_, _, err := devices.Parent(lan)
		return err != nil && !devices.Withheld
	})
}

// onlyOnLANs tells whether a service has networks, and none on which Docker publishes ports.
func (t *translation) onlyOnLANs(s types.ServiceConfig) bool {
	keys := s.NetworksByPriority()
	onLAN := func(key string) bool { return t.onLAN(s, key) }
	return slices.ContainsFunc(keys, onLAN) &&
		!slices.ContainsFunc(keys, func(key string) bool { return !onLAN(key) && !t.project.Networks[key].Internal })
}
