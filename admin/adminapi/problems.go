package adminapi

import (
	"context"
	"net/http"

	"github.com/rundigitalplatform/rookery/api/adminwire"
)

// Problem is something wrong, with its cure.
type Problem = adminwire.Problem

// Topic is something that helps with a problem.
type Topic = adminwire.Topic

// The topics. The first three are of the problem's object.
const (
	SeeEvents  Topic = "events"
	SeeLogs    Topic = "logs"
	SeeImage   Topic = "image"
	SeeKept    Topic = "kept" // the kept data of volumes
	SeeBackups Topic = "backup"
)

// The severities of a problem, and the Early of one that is usual while things start.
const (
	Critical, Warning, Remark = adminwire.Critical, adminwire.Warning, adminwire.Remark
	Hidden                    = adminwire.Hidden
)

// QuorumID is the ID of the problem that there is no leader.
const QuorumID = "cluster/quorum"

// PeerID is the ID of a problem with a part of a peer.
func PeerID(peer, part string) string { return adminwire.PeerID(peer, part) }

// OnPeer is a problem with a part of a peer; what goes on from "on PEER, ".
func OnPeer(peer, part, severity, what, do string) Problem {
	return adminwire.OnPeer(peer, part, severity, what, do)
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
