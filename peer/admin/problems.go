package admin

import (
	"context"
	"net/http"
	"time"
)

// Problem is something wrong, with its cure.
type Problem struct {
	What string `json:"what"`
	Do   string `json:"do"`
	// ID is the same for as long as the problem lasts, and on every peer, while What may change:
	// "deployment/default/web", "peer/h2/dns". Its first part is the kind of thing that it is about.
	ID       string `json:"id,omitempty"`
	Severity string `json:"severity,omitempty"`
	// Object is what it is about; zero: the cluster, or no single thing. Cure is zero unless one request may end it.
	Object Object `json:"object,omitzero"`
	Cure   Cure   `json:"cure,omitzero"`
	// Story is shown in place of What if a peer has failed: what runs, what has moved, and what is at risk.
	Story string `json:"story,omitempty"`
	// Moved is how many applications the story says have moved.
	Moved int `json:"moved,omitempty"`
	// Displaced is how many applications were on a peer that has failed without notice.
	Displaced int `json:"displaced,omitempty"`
	// Cause is the ID of the problem from which this one follows.
	Cause string `json:"cause,omitempty"`
	// Ends is the ID of the problem whose end this remark tells.
	Ends string `json:"ends,omitempty"`
	// LostWith is a peer whose loss the object would not survive, if the problem is that.
	LostWith string `json:"lostWith,omitempty"`
	// Since and Ended are by the clock of the peer that judged the site then. Ended is zero while it lasts.
	Since time.Time `json:"since,omitzero"`
	Ended time.Time `json:"ended,omitzero"`
	// Pending: it may still pass by itself, and has raised no alert.
	Pending bool `json:"pending,omitempty"`
	// Patience is how long it is pending, in nanoseconds; 0: half a minute. Early is how it is shown for so long: as it
	// is, as a [Remark], or [Hidden]. Who finds a problem sets both; a status has neither.
	Patience time.Duration `json:"patience,omitempty"`
	Early    string        `json:"early,omitempty"`
}

// Severities of a problem. One that has none is a warning.
const (
	Critical = "critical" // something does not work, or data is about to be lost
	Warning  = "warning"  // something is not as declared, or would not survive the loss of a machine
	Remark   = "remark"   // worth knowing; it raises no alert
)

// Hidden is the Early of a problem that is usual while things start.
const Hidden = "hidden"

// QuorumID is the ID of the problem that there is no leader.
const QuorumID = "cluster/quorum"

// PeerID is the ID of a problem with a part of a peer.
func PeerID(peer, part string) string { return "peer/" + peer + "/" + part }

// OnPeer is a problem with a part of a peer; what goes on from "on PEER, ".
func OnPeer(peer, part, severity, what, do string) Problem {
	return Problem{ID: PeerID(peer, part), Severity: severity, What: "on " + peer + ", " + what, Do: do}
}

// ReadLog is what to do about a problem of a peer if only its log says more.
func ReadLog(peer string) string { return "read the log on " + peer + ": `journalctl -u rookery`" }

// Away is the part of [PeerID] for a peer that does not answer.
const Away = "away"

// Unfit is the part of [PeerID] for a peer that cannot do its work.
const Unfit = "unfit"

// ProblemHistory asks for the problems of the last weeks, the oldest first.
func (c *Client) ProblemHistory(ctx context.Context) (all []Problem, err error) {
	err = c.call(ctx, http.MethodGet, "problems/history", &all)
	return all, err
}
