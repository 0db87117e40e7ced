package policy

import (
	"fmt"
	"net/netip"

	"github.com/rundigitalplatform/rookery/network/ipam"
	"github.com/rundigitalplatform/rookery/network/nft"
)

// place is the address that has the same position in the range of each peer: those that are value under mask.
type place struct{ mask, value netip.Addr }

// proxies is where the peers' ingress proxies connect from. An Ingress lets in whom it serves, on each peer alike: a
// pod's own machine reaches it anyway.
func (s Self) proxies() place { return s.placeOf(ipam.Proxy(s.Pods)) }

// machines is where the peers themselves connect from.
func (s Self) machines() place { return s.placeOf(s.Pods.Masked().Addr().Next()) }

// placeOf is the place of an address in this peer's range.
func (s Self) placeOf(addr netip.Addr) place {
	here, peer, cluster := addr.AsSlice(), s.Pods.Bits(), s.Cluster.Bits()
	mask, value := make([]byte, len(here)), make([]byte, len(here))
	for i := range 8 * len(here) {
		if bit := byte(0x80) >> (i % 8); i < cluster || i >= peer {
			mask[i/8] |= bit
			value[i/8] |= here[i/8] & bit
		}
	}
	m, _ := netip.AddrFromSlice(mask)
	v, _ := netip.AddrFromSlice(value)
	return place{m, v}
}

// match matches what comes from there.
func (p place) match() string {
	return fmt.Sprintf("%s saddr & %s == %s", nft.FamilyOf(p.value), p.mask, p.value)
}

// has is match for one address. The zero place has none.
func (p place) has(addr netip.Addr) bool {
	if !p.value.IsValid() || addr.BitLen() != p.value.BitLen() {
		return false
	}
	mask, value := p.mask.AsSlice(), p.value.AsSlice()
	for i, b := range addr.AsSlice() {
		if b&mask[i] != value[i] {
			return false
		}
	}
	return true
}
