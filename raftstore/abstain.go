package raftstore

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// never is the timeout of a peer that does not stand for election. Raft takes up to twice as much, which still is a Duration.
	never = 100 * 365 * 24 * time.Hour
	// hearAll is how long a peer that has just started waits for other answers before it counts a yes. Peers that were lost
	// and come back together so hear of a recovery before they elect one of themselves.
	hearAll = 200 * time.Millisecond
)

var (
	errAbstains   = errors.New("this peer does not vote until it has the cluster's state")
	errSuperseded = errors.New("the cluster was recovered without the sender, whose state is from before that")
)

// abstains tells whether this peer neither votes nor stands for election, because its log says nothing of what the cluster has
// acknowledged: it was lost, or is from before a recovery.
func (r *Replicated) abstains() bool {
	rf := r.raft.Load()
	return rf == nil || r.fetching.Load() || superseded(rf.LastIndex(), rf.CurrentTerm())
}

// refusal is why a request of another peer must not get to Raft; nil: it may.
func (r *Replicated) refusal(request any) error {
	if ofSupersededLog(request) {
		return errSuperseded
	}
	switch request.(type) {
	case *raft.RequestPreVoteRequest, *raft.RequestVoteRequest, *raft.TimeoutNowRequest:
		if r.abstains() {
			return errAbstains
		}
	}
	return nil
}

// RequestPreVote implements [raft.WithPreVote].
func (t raftTransport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	heard := time.Now().Add(hearAll)
	err := t.NetworkTransport.RequestPreVote(id, to, args, resp)
	if rf := t.rpcs.raft(); resp.Granted && rf != nil && rf.LastContact().IsZero() {
		time.Sleep(time.Until(heard))
	}
	return err
}
