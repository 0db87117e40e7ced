// Package private says which IP addresses cannot be reached from the Internet. Unlike [netip.Addr.IsPrivate], it counts
// the shared address space of carriers and Tailscale, and link-local addresses.
package private

import (
	"net/netip"
	"slices"
)

// Networks returns the private networks of both IP families. Loopback is not among them.
func Networks() []netip.Prefix {
	return []netip.Prefix{
		netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("100.64.0.0/10"),
		netip.MustParsePrefix("169.254.0.0/16"), netip.MustParsePrefix("172.16.0.0/12"),
		netip.MustParsePrefix("192.168.0.0/16"), netip.MustParsePrefix("fc00::/7"), netip.MustParsePrefix("fe80::/10"),
	}
}

// IsPublic reports whether a is a global unicast address outside [Networks].
func IsPublic(a netip.Addr) bool {
	return a.IsGlobalUnicast() && !slices.ContainsFunc(Networks(), func(n netip.Prefix) bool { return n.Contains(a.Unmap()) })
}
