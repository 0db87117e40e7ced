package raftstore

import (
	"time"

	"github.com/hashicorp/raft"
)

const (
	// hearAll is how long a peer that has just started waits for other answers before it counts a yes. Peers that were lost
	// and come back together so hear of a recovery before they elect one of themselves.
	hearAll = 200 * time.Millisecond
	// secondTry is when a candidate that was refused asks once more: after the last of a majority of five has had its turn,
	// and between two turns.
	secondTry = 2*turn + turn/2
)

// RequestPreVote implements [raft.WithPreVote]. The first to miss the leader is refused by those who do not yet. If these
// lack its last entries, they cannot be elected either, and Raft alone would wait for an election timeout. A pre-vote
// binds nobody, so it may be asked for twice.
func (t raftTransport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	began := time.Now()
	err := t.NetworkTransport.RequestPreVote(id, to, args, resp)
	rf := t.rpcs.raft()
	if err != nil || rf == nil {
		return err
	}
	if !resp.Granted && resp.Term <= args.Term && t.sleepUntil(began.Add(secondTry)) && rf.State() == raft.Candidate {
		return t.NetworkTransport.RequestPreVote(id, to, args, resp)
	}
	if resp.Granted && rf.LastContact().IsZero() {
		time.Sleep(time.Until(began.Add(hearAll)))
	}
	return nil
}

// sleepUntil is false if the transport is closed before.
func (t raftTransport) sleepUntil(then time.Time) bool {
	select {
	case <-time.After(time.Until(then)):
		return true
	case <-t.rpcs.closed:
		return false
	}
}
