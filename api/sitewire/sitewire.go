// Package sitewire is what peers tell each other about addresses on the LAN. Package cluster gossips the claims, and
// package network/announce chooses the holder by them. Package admin/status judges the reports. See docs/design/lan.md.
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

// On returns the rank of a peer on a medium. A wireless one comes after the wired ones of its rank, and before the next
// rank. Earlier versions compare the numbers too, so they choose the same holder.
func (r Rank) On(m Medium) Rank {
	if m == Wireless && r != Unready {
		return r - 5
	}
	return r
}

// Medium is how a peer is connected to the LAN.
type Medium uint8

// The numbers are part of the protocol.
const (
	UnknownMedium Medium = 0 // the peer has not announced its medium yet
	Wired         Medium = 1
	Wireless      Medium = 2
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

// Report is what a peer knows of the addresses of Services and of the site.
type Report struct {
	// LANs are the networks that it reaches without a router, on the devices on which it can answer.
	LANs   []netip.Prefix `json:"lans,omitempty"`
	Held   []netip.Addr   `json:"held,omitempty"`
	Probes []Probe        `json:"probes,omitempty"`
	// Ports are those that accept this peer's probes, and those that did and have failed for a while.
	Ports []Port `json:"ports,omitempty"`
}

// Probe is the result of asking the LAN for an address that another peer is to hold, or for its router, which
// has no Holder.
type Probe struct {
	Address  netip.Addr `json:"address"`
	Holder   string     `json:"holder"`
	Answered bool       `json:"answered,omitempty"`
}

// Port is the result of trying a TCP port at an address that another peer holds.
type Port struct {
	Address netip.AddrPort `json:"address"`
	Holder  string         `json:"holder"`
	Server  Server         `json:"server"`
	Outcome Outcome        `json:"outcome,omitempty"`
}

// Server is a Service that is to answer at a port or, with HostNetwork, a Compose service.
type Server struct {
	Namespace   string `json:"namespace"`
	Name        string `json:"name"`
	HostNetwork bool   `json:"hostNetwork,omitempty"`
	Port        uint16 `json:"port"`
	Peer        string `json:"peer"` // of one of its ready pods
}

// Outcome is what became of the first packet of a connection.
type Outcome uint8

// The numbers are part of the protocol.
const (
	Silent   Outcome = 0
	Refused  Outcome = 1
	Accepted Outcome = 2
)
