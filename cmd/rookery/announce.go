package main

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/control/controller"
)

// balancerAddresses are the LAN's addresses that Services of type LoadBalancer may have.
func (c *config) balancerAddresses() ([]controller.AddressRange, error) {
	var out []controller.AddressRange
	for _, text := range c.LoadBalancer {
		r, err := controller.ParseAddressRange(text)
		if err != nil {
			return nil, err
		}
		out = append(out, r)
	}
	return out, nil
}

// siteAddresses are those at which the site answers, IPv4 first.
func (c *config) siteAddresses() (all []netip.Addr, _ error) {
	for _, text := range c.SiteAddress {
		addr, err := netip.ParseAddr(strings.TrimSpace(text))
		switch {
		case err != nil || addr.Zone() != "" || addr.Is4In6():
			return nil, fmt.Errorf("--site-address %q is not an address such as 192.168.1.5, without a prefix length", text)
		case !addr.IsGlobalUnicast():
			return nil, fmt.Errorf("--site-address %s is not routable: choose a free address of the LAN", addr)
		case slices.ContainsFunc(all, func(other netip.Addr) bool { return other.Is4() == addr.Is4() }):
			return nil, fmt.Errorf("--site-address %s: give at most one IPv4 and one IPv6 address",
				strings.Join(c.SiteAddress, ","))
		}
		all = append(all, addr)
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return all, nil
}
