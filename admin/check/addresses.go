package check

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// AddressPlan is how a peer's addresses are meant to be.
type AddressPlan struct {
	Local      []netip.Prefix // see [LocalNetworks]
	Cluster    []netip.Prefix // the networks of pods and Services
	Advertised netip.Addr     // zero: one of Local
	// First says that the machine is no peer yet. A peer starts in any case: its router may be up later.
	First bool
}

// LocalNetworks are the machine's global and unique local addresses, each with the length of its network, but for
// those of Rookery's own devices.
func LocalNetworks() (all []netip.Prefix, err error) {
	devices, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("list network devices: %w", err)
	}
	for _, device := range devices {
		if strings.HasPrefix(device.Name, "rookery") || strings.HasPrefix(device.Name, "rk") {
			continue
		}
		addresses, err := device.Addrs()
		if err != nil {
			return nil, fmt.Errorf("list the addresses of %s: %w", device.Name, err)
		}
		for _, a := range addresses {
			if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().IsGlobalUnicast() {
				all = append(all, p)
			}
		}
	}
	return all, nil
}

// Findings are what is wrong with the plan.
func (p AddressPlan) Findings() []Finding { return append(p.overlaps(), p.stranger()...) }

// overlaps are fatal where the peer would be left without an address. Another network, such as a hotspot's or one
// that k3s has left, may be of no concern.
func (p AddressPlan) overlaps() (all []Finding) {
	clear := func(local netip.Prefix) bool { return !slices.ContainsFunc(p.Cluster, local.Overlaps) }
	for _, local := range p.Local {
		i := slices.IndexFunc(p.Cluster, local.Overlaps)
		if i < 0 {
			continue
		}
		f := Finding{What: "networks", Level: Warn,
			Found: fmt.Sprintf("the cluster's network %s overlaps this machine's %s, which pods cannot reach then", p.Cluster[i], local),
			Cure:  "give that network other addresses: those of the cluster are fixed"}
		if p.First {
			f.Cure = "choose another --pod-cidr or --service-cidr, such as 10.142.0.0/16: they are fixed when the cluster is made"
			other := func(l netip.Prefix) bool { return clear(l) && l.Addr().Is4() == local.Addr().Is4() }
			if local.Addr() == p.Advertised || !p.Advertised.IsValid() && !slices.ContainsFunc(p.Local, other) {
				f.Level = Fatal
			}
		}
		all = append(all, f)
	}
	return all
}

// stranger tells of an advertised address that the machine lacks. A public one may be translated to it, as in clouds.
func (p AddressPlan) stranger() []Finding {
	a := p.Advertised.Unmap()
	if !a.IsGlobalUnicast() || slices.ContainsFunc(p.Local, func(l netip.Prefix) bool { return l.Addr() == a }) {
		return nil
	}
	f := Finding{What: "advertise-address", Level: Warn, Found: fmt.Sprintf("this machine does not have %s (it has %v)", a, p.Local),
		Cure: "name one that it has, or remove the setting, unless a router translates that address to this machine's"}
	if p.First && a.IsPrivate() {
		f.Level = Fatal
		f.Cure = fmt.Sprintf("name one that it has, or remove the setting. If a router translates it to this machine's: ip address add %s dev lo", a)
	}
	return []Finding{f}
}
