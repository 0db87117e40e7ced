// Package sitewire is what peers gossip about the site's address. Package cluster carries it, and package
// network/announce chooses the holder by it. See docs/design/lan.md.
package sitewire

import "net/netip"

// Rank says how well a peer would serve the address. The address goes to a peer of the highest rank.
type Rank uint8

// The numbers are part of the protocol.
const (
	Unready   Rank = 0  // it would not answer, and makes no claim
	Stopping  Rank = 10 // its daemon or its machine is about to stop
	Unfit     Rank = 20 // it cannot do its work
	Reluctant Rank = 30 // it is cordoned, cannot be dialled, or serves no Ingress
	Ready     Rank = 40
)

// Claim says that a peer is ready to answer for an address, or does so. The zero value is none.
type Claim struct {
	Address netip.Addr `json:"a,omitzero"`
	Rank    Rank       `json:"r,omitempty"`
	Held    bool       `json:"h,omitempty"`
	// Term counts the moves of the address: of two holders, the later one keeps it. It is 0 for a holder that took it
	// without a majority. A peer that does not hold it repeats the highest that it has heard.
	Term uint32 `json:"t,omitempty"`
}

// Claims are a peer's, at most one of each IP family.
type Claims [2]Claim

// Of returns the claim to an address; zero: there is none.
func (all Claims) Of(addr netip.Addr) Claim {
	for _, c := range all {
		if c.Address == addr {
			return c
		}
	}
	return Claim{}
}
