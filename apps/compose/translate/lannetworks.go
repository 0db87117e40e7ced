package translate

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// minLANBits is the length of the largest private networks. A larger one has special addresses in it.
const minLANBits = 8

// lanNetwork is a macvlan or ipvlan network.
type lanNetwork struct {
	pools        []pool // at most one of each IP family, IPv4 first
	parent       string
	ipvlan, ipv6 bool
}

// pool is one subnet of a network.
type pool struct {
	subnet netip.Prefix
	// within is where services without a fixed address get one.
	within   netip.Prefix
	gateway  netip.Addr // zero: there is none
	reserved []netip.Addr
}

// first is where the search for a free address begins. Machines are given the low IPv6 addresses by hand and by DHCP,
// and no peer tells of them unless the cluster has IPv6.
func (p pool) first() netip.Addr {
	first := p.within.Masked().Addr()
	if first.Is4() || p.within.Bits() > 96 {
		return first
	}
	bytes := first.As16()
	bytes[12], bytes[13] = 0x0a, 0x52
	return netip.AddrFrom16(bytes)
}

// key is the one by which a service chooses an address of the pool.
func (p pool) key() string {
	if p.subnet.Addr().Is4() {
		return "ipv4_address"
	}
	return "ipv6_address"
}

// isLAN tells a network that the files put on a LAN. Without a parent, Docker puts a macvlan on none.
func isLAN(config types.NetworkConfig) bool {
	return (config.Driver == "macvlan" || config.Driver == "ipvlan") && !bool(config.External) && config.DriverOpts["parent"] != ""
}

// onLAN tells whether a service's network, by its key, gives it an address on a LAN.
func (t *translation) onLAN(s types.ServiceConfig, key string) bool {
	_, found := t.externalLAN(s, key)
	return found || isLAN(t.project.Networks[key])
}

// lanOf returns a network for which onLAN is true, and refuses what is wrong with it.
func (t *translation) lanOf(s types.ServiceConfig, key string) lanNetwork {
	if n, found := t.externalLAN(s, key); found {
		return n
	}
	config, path := t.project.Networks[key], "networks."+key+"."
	n := lanNetwork{
		parent: config.DriverOpts["parent"], ipvlan: config.Driver == "ipvlan", ipv6: config.EnableIPv6 != nil && *config.EnableIPv6,
	}
	t.checkLANOptions(path, config)
	var wanted types.ServiceNetworkConfig
	if s.Networks[key] != nil {
		wanted = *s.Networks[key]
	}
	var all []pool
	for _, entry := range config.Ipam.Config {
		if p, valid := t.poolOf(path+"ipam", entry); valid {
			all = append(all, p)
		}
	}
	if config.EnableIPv4 == nil || *config.EnableIPv4 {
		n.pools = choosePool(n.pools, all, wanted.Ipv4Address, netip.Addr.Is4)
	}
	if n.ipv6 || wanted.Ipv6Address != "" {
		n.pools = choosePool(n.pools, all, wanted.Ipv6Address, netip.Addr.Is6)
	}
	if len(n.pools) == 0 && len(all) == len(config.Ipam.Config) {
		t.refuse(path+"ipam", "a %s network needs the subnet of its LAN: write ipam: {config: [{subnet: 192.168.1.0/24}]}", config.Driver)
	}
	return n
}

// choosePool appends the pool of an IP family that has the address, or else its first.
func choosePool(chosen, all []pool, address string, family func(netip.Addr) bool) []pool {
	all = slices.DeleteFunc(slices.Clone(all), func(p pool) bool { return !family(p.subnet.Addr()) })
	if len(all) == 0 {
		return chosen
	}
	addr, _ := netip.ParseAddr(address) // none is in no subnet
	return append(chosen, all[max(0, slices.IndexFunc(all, func(p pool) bool { return p.subnet.Contains(addr) }))])
}

func (t *translation) checkLANOptions(path string, config types.NetworkConfig) {
	if driver := config.Ipam.Driver; driver != "" && driver != "default" {
		t.refuse(path+"ipam", "the driver %q gives no addresses here: remove it, and give each service an ipv4_address", driver)
	}
	for _, name := range slices.Sorted(maps.Keys(config.DriverOpts)) {
		switch value := config.DriverOpts[name]; {
		case name == "parent", name == "macvlan_mode" && value == "bridge", name == "ipvlan_mode" && value == "l2",
			name == "ipvlan_flag" && value == "bridge":
		case name == "ipvlan_mode":
			t.refuse(path+"driver_opts", "ipvlan_mode %q needs a route to one machine, so its addresses could not move: "+
				"remove it, and use addresses of the LAN", value)
		default:
			t.warn(path+"driver_opts", "%s: %s is not applied", name, value)
		}
	}
}

// poolOf reads an entry of ipam.config.
func (t *translation) poolOf(path string, entry *types.IPAMPool) (p pool, valid bool) {
	var err error
	if p.subnet, err = netip.ParsePrefix(entry.Subnet); err != nil {
		t.refuse(path, "%q is not a subnet such as 192.168.1.0/24", entry.Subnet)
		return p, false
	}
	if p.subnet = p.subnet.Masked(); !p.subnet.Addr().Next().IsGlobalUnicast() || p.subnet.Bits() < minLANBits {
		t.refuse(path, "%s cannot be the subnet of a LAN: write the one of its router, such as 192.168.1.0/24 or fd00::/64", p.subnet)
		return p, false
	}
	p.within = p.subnet
	if entry.IPRange != "" {
		if p.within, err = netip.ParsePrefix(entry.IPRange); err != nil ||
			!p.subnet.Contains(p.within.Addr()) || p.within.Bits() < p.subnet.Bits() {
			t.refuse(path, "ip_range %q is not a part of the subnet %s", entry.IPRange, p.subnet)
			return p, false
		}
	}
	if entry.Gateway != "" {
		if p.gateway, err = netip.ParseAddr(entry.Gateway); err != nil || !podoptions.IsHostIn(p.subnet, p.gateway) &&
			!(p.gateway.Is6() && p.gateway.IsLinkLocalUnicast()) {
			t.refuse(path, "gateway %q is not an address in the subnet %s", entry.Gateway, p.subnet)
			return p, false
		}
	} else {
		p.gateway = t.knownGateway(p.subnet)
		p.reserved = append(p.reserved, p.subnet.Addr().Next()) // routers often have it
	}
	for _, text := range entry.AuxiliaryAddresses {
		if addr, err := netip.ParseAddr(text); err == nil { // no service could get another
			p.reserved = append(p.reserved, addr)
		}
	}
	return p, true
}

// knownGateway returns the gateway that a peer uses in a subnet, or else the one that a running service of the project
// uses there. It returns the zero value if there is neither. As in Docker, no address is guessed.
func (t *translation) knownGateway(subnet netip.Prefix) netip.Addr {
	var known []netip.Addr
	for _, peer := range slices.Sorted(maps.Keys(t.site.Nodes)) {
		all, _ := podoptions.LANDevicesOf(t.site.Nodes[peer])
		for _, device := range all.Devices {
			known = append(known, device.Gateways...)
		}
	}
	for _, p := range t.pods {
		for _, lan := range t.site.LANs[t.plan.Namespace+"/"+p.name] {
			known = append(known, lan.Gateways...)
		}
	}
	return poolAt(subnet, known).gateway
}

// externalLAN tells an external network by the service's fixed address, since the files do not have its driver: it is
// the LAN that another project has declared under that name, one that another workload is on, or a peer's. Where such
// an address cannot be had, the network is an ordinary one.
func (t *translation) externalLAN(s types.ServiceConfig, key string) (n lanNetwork, found bool) {
	settings := s.Networks[key]
	if settings == nil || !bool(t.project.Networks[key].External) || t.confined() {
		return n, false
	}
	addr, _ := netip.ParseAddr(settings.Ipv4Address) // none is in no subnet
	var known []podoptions.LAN
	for _, workload := range slices.Sorted(maps.Keys(t.site.LANs)) {
		known = append(known, t.site.LANs[workload]...)
	}
	for _, fits := range []func(podoptions.LAN) bool{
		func(lan podoptions.LAN) bool { return lan.Network == t.dockerNetworkName(key) },
		func(lan podoptions.LAN) bool { return lan.Parent != "" },
	} {
		if i := slices.IndexFunc(known, func(lan podoptions.LAN) bool { return fits(lan) && lan.Subnet().Contains(addr) }); i >= 0 {
			lan := known[i]
			return lanNetwork{pools: []pool{poolAt(lan.Subnet(), lan.Gateways)}, parent: lan.Parent, ipvlan: lan.IPVLAN}, true
		}
	}
	for _, peer := range slices.Sorted(maps.Keys(t.site.Nodes)) {
		all, _ := podoptions.LANDevicesOf(t.site.Nodes[peer])
		for _, device := range all.Devices {
			if subnet := device.SubnetWith(addr); subnet.IsValid() {
				return lanNetwork{pools: []pool{poolAt(subnet, device.Gateways)}}, true
			}
		}
	}
	return n, false
}

func poolAt(subnet netip.Prefix, gateways []netip.Addr) pool {
	p := pool{subnet: subnet, within: subnet}
	if i := slices.IndexFunc(gateways, subnet.Contains); i >= 0 {
		p.gateway = gateways[i]
	}
	return p
}

// maxCandidates of a pool are probed for a service without a fixed address. A router tends to have the first few.
const maxCandidates = 64

// neededAddresses are those that services may get on LANs, sorted. What cannot be read is refused later.
func neededAddresses(project *types.Project) (all []netip.Addr) {
	for _, s := range project.Services {
		for key, settings := range s.Networks {
			config, fixed := project.Networks[key], cmp.Or(settings, &types.ServiceNetworkConfig{})
			if !isLAN(config) && !bool(config.External) {
				continue
			}
			for _, text := range []string{fixed.Ipv4Address, fixed.Ipv6Address} {
				if addr, err := netip.ParseAddr(text); err == nil {
					all = append(all, addr)
				}
			}
			if isLAN(config) && fixed.Ipv4Address == "" {
				all = append(all, candidates(config)...)
			}
		}
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.Compact(all)
}

// candidates are the first addresses of a network's IPv4 ranges.
func candidates(config types.NetworkConfig) (all []netip.Addr) {
	for _, entry := range config.Ipam.Config {
		within, _ := netip.ParsePrefix(cmp.Or(entry.IPRange, entry.Subnet)) // none contains nothing
		addr := within.Masked().Addr()
		for n := 0; n < maxCandidates && addr.Is4() && within.Contains(addr); n, addr = n+1, addr.Next() {
			all = append(all, addr)
		}
	}
	return all
}
