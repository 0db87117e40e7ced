package raftstore

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/raft"
)

// forkedFor is longer than a leader pauses between two tries.
const forkedFor = 30 * time.Second

var errForked = errors.New("this peer has applied other entries in their place: two machines have led under one name")

// Forked tells whether a leader has lately tried to replace entries that this peer has applied.
func (r *Replicated) Forked() bool {
	at := r.forked.Load()
	return at != nil && time.Since(*at) < forkedFor
}

// refuseFork keeps such a request from Raft, which would replace them in the log and not in the state. That cannot
// happen within one cluster, but a copy of a sole voter's disk writes a second history. Either may be the true one.
func (r *Replicated) refuseFork(log raft.LogStore, request any) error {
	rf := r.raft.Load()
	appends, ok := request.(*raft.AppendEntriesRequest)
	if !ok || rf == nil || appends.Term < rf.CurrentTerm() { // Raft refuses a former leader itself
		return nil
	}
	index := lastConflict(log, appends.Entries, rf.AppliedIndex())
	if index == 0 {
		return nil
	}
	// Below a snapshot that it has received, a log may keep entries that were never committed.
	if snapshot, err := strconv.ParseUint(rf.Stats()["last_snapshot_index"], 10, 64); err != nil || index <= snapshot {
		return err
	}
	r.forked.Store(new(time.Now()))
	return errForked
}

// lastConflict is the highest index up to applied at which the log differs from entries; 0: there is none.
// Both histories may have reached the same term.
func lastConflict(log raft.LogStore, entries []*raft.Log, applied uint64) uint64 {
	for _, theirs := range slices.Backward(entries) {
		var ours raft.Log
		if theirs.Index <= applied && log.GetLog(theirs.Index, &ours) == nil &&
			(ours.Term != theirs.Term || !bytes.Equal(ours.Data, theirs.Data)) {
			return theirs.Index
		}
	}
	return 0
}
