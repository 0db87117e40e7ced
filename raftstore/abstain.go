package raftstore

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// never is the timeout of a peer that does not stand for election. Raft takes up to twice as much, which still is a Duration.
const never = 100 * 365 * 24 * time.Hour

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
