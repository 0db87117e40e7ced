// Package adminapi is what rookery's own verbs (token, peers, status, image) ask a
// peer for, beside the Kubernetes API: HTTP under /rookery/v1/ on the peer port,
// for the cluster's administrators and its peers. It has both ends, [Server] and
// [Client]; package peer serves it, cmd/rookery asks.
package adminapi

import (
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/internal/host/fitness"
)

// Group may use this API, as it may use all of the Kubernetes API.
const Group = "system:masters"

// Liveness of a peer, as the answering peer sees it.
const (
	Alive   = "alive"
	Suspect = "suspect"
	Dead    = "dead"
	Left    = "left"
	Joining = "joining" // recorded, and not met yet
)

// JoinTime is how long after it has joined a peer may be unmet without anything being wrong.
const JoinTime = time.Minute

// Roles of a peer in Raft.
const (
	Leader  = "leader"
	Voter   = "voter"
	Replica = "replica"
	NoRole  = "-" // not in Raft (yet)
)

// PeerInfo is one row of `rookery peers`.
type PeerInfo struct {
	Name      string        `json:"name"`
	Address   string        `json:"address"`                // at which the other peers reach it
	Other     string        `json:"otherAddress,omitempty"` // of the cluster's other IP family
	Hidden    bool          `json:"hidden,omitempty"`       // the answering peer cannot dial it; it keeps a connection instead
	State     string        `json:"state"`
	Role      string        `json:"role"`
	RoundTrip time.Duration `json:"roundTrip"` // nanoseconds; 0: not measured
	Version   string        `json:"version"`
	PodCIDRs  []string      `json:"podCIDRs"` // one of each IP family of the cluster
	Joined    time.Time     `json:"joined"`
	Self      bool          `json:"self,omitempty"`
	Witness   bool          `json:"witness,omitempty"`  // it only votes
	DiskFull  bool          `json:"diskFull,omitempty"` // nearly: it leads and votes only if no other can
	Outdated  bool          `json:"outdated,omitempty"` // its version is too old to work beside this one
	// Fault is what it cannot do, or could not when it was last heard. Fitness is what follows from that while it lives.
	Fault   fitness.Fault   `json:"fault,omitzero"`
	Fitness fitness.Verdict `json:"fitness,omitempty"`
	// Restarting: it is not alive only because its daemon was stopped a moment ago. Its pods run on.
	Restarting bool `json:"restarting,omitempty"`
	// Off: the user has said that it is switched off. State says whether it still runs.
	Off bool `json:"off,omitempty"`
	// Holds are the site's addresses that it answers for.
	Holds []string `json:"holds,omitempty"`
}

// SwitchedOff tells whether the peer is away on purpose.
func (p PeerInfo) SwitchedOff() bool { return p.Off && p.State != Alive }

// SiteAddressOf is an address of the site that one of the peers holds, IPv4 if there is one; "": there is none.
func SiteAddressOf(peers []PeerInfo) (found string) {
	for _, p := range peers {
		for _, addr := range p.Holds {
			if found == "" || strings.Contains(found, ":") {
				found = addr
			}
		}
	}
	return found
}

// Status is what `rookery status` shows.
type Status struct {
	Peer     string     `json:"peer"` // the one that answers
	Version  string     `json:"version"`
	Quorum   bool       `json:"quorum"`
	Missing  []string   `json:"missing,omitempty"` // voters that cannot be reached, when there is no quorum
	Leader   string     `json:"leader,omitempty"`
	Term     uint64     `json:"term"`
	Revision int64      `json:"revision"`
	Digest   string     `json:"digest"` // of the state at Revision: equal on all peers
	Peers    []PeerInfo `json:"peers"`
	Pods     Pods       `json:"pods"`
	Paths    []string   `json:"paths,omitempty"`  // of the answering peer's ways to others, those that carry less than is sent at most
	Network  string     `json:"network"`          // how the answering peer's packets travel to others: "vxlan"
	Change   string     `json:"change,omitempty"` // what the cluster wants instead, if the peer has not followed yet
	Engine   string     `json:"engine"`           // "podman 4.3.1 (runc)", or why it does not answer
	// Problems are for a human: what is wrong and what to do, the gravest first. Remarks are worth knowing, and not wrong.
	Problems []adminwire.Problem `json:"problems,omitempty"`
	Remarks  []adminwire.Problem `json:"remarks,omitempty"`
	Survival Survival            `json:"survival,omitzero"`
	// Addresses are the site's; empty: it has none.
	Addresses []SiteAddress `json:"addresses,omitempty"`
	// Rehearsal is nil unless this cluster is a copy of the site.
	Rehearsal *Rehearsal `json:"rehearsal,omitempty"`
}

// SiteAddress is one at which the site answers, whichever peers are up.
type SiteAddress struct {
	Address string   `json:"address"`
	Holder  string   `json:"holder,omitempty"`  // the peer that answers for it; empty: none does
	Standby []string `json:"standby,omitempty"` // the peers that are ready to take it over
}

// Survival says whether the quorum, all workloads and all volumes would survive the loss of any one machine now.
type Survival struct {
	Survives bool   `json:"survives"`
	Summary  string `json:"summary"` // one sentence
	Risks    []Risk `json:"risks"`   // empty if it survives
	// Note is a sentence that says why the address that clients use would not survive; empty: it would, or nothing would.
	Note string `json:"note,omitempty"`
}

// Risk is something that would not survive the loss of a machine, or of which that is not known.
type Risk struct {
	Peer   string           `json:"peer,omitempty"` // that machine; empty: it is not known
	What   string           `json:"what"`
	Object adminwire.Object `json:"object,omitzero"` // zero: the quorum, or everything
}

// Pods counts pods by what they are up to.
type Pods struct {
	Total   int            `json:"total"`
	Ready   int            `json:"ready"`
	ByPeer  map[string]int `json:"byPeer,omitempty"`
	Waiting []string       `json:"waiting,omitempty"` // "namespace/name: reason", the first few
}

// TokenInfo is one row of `rookery token list`. Token is set when it was just created.
type TokenInfo struct {
	ID      string    `json:"id"`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires"`
	Token   string    `json:"token,omitempty"`
	Address string    `json:"address,omitempty"` // of a peer to join, with Token
}

// ImageResult is what became of an image archive on one peer.
type ImageResult struct {
	Peer  string   `json:"peer"`
	Names []string `json:"names,omitempty"`
	Error string   `json:"error,omitempty"`
}

// failure is the body of every answer that is not 2xx.
type failure struct {
	Error string `json:"error"`
}
