package raftstore

import "github.com/hashicorp/raft"

// epoch is the time of a cluster from one recovery to the next; the first is 0. Its terms, log indexes and revisions begin far
// beyond all of the one before. So to Raft a peer that has missed a recovery is only far behind, whatever it has written
// meanwhile, and gets a snapshot. See docs/design/recovery.md.
type epoch uint64

const (
	epochTerms   = 1e9
	epochEntries = 1e11
	// rivals is how many peers can be recovered at a time, by mistake, and each have another epoch.
	rivals = 100
)

func epochOf(term uint64) epoch { return epoch(term / epochTerms) }

func (e epoch) firstTerm() uint64  { return uint64(e) * epochTerms }
func (e epoch) firstIndex() uint64 { return uint64(e) * epochEntries }

// next is the epoch of a recovery on the n-th server.
func (e epoch) next(n int) epoch { return (e/rivals+1)*rivals + epoch(n%rivals) }

// superseded tells whether a log that ends at index is from before the recovery that led to term.
func superseded(index, term uint64) bool { return index < epochOf(term).firstIndex() }

// ofSupersededLog tells whether a request is of a peer that has heard the term of a recovery, but still has its log from before.
func ofSupersededLog(request any) bool {
	switch r := request.(type) {
	case *raft.RequestPreVoteRequest:
		return superseded(r.LastLogIndex, r.Term)
	case *raft.RequestVoteRequest:
		return superseded(r.LastLogIndex, r.Term)
	case *raft.InstallSnapshotRequest:
		return superseded(r.LastLogIndex, r.Term)
	case *raft.AppendEntriesRequest:
		return len(r.Entries) > 0 && superseded(r.Entries[0].Index, r.Term)
	}
	return false
}

// oneEpoch is a log that drops what is from before a recovery when it gets the first entry after it. Raft would keep some, and
// send them to followers.
type oneEpoch struct{ raft.LogStore }

// StoreLog implements [raft.LogStore].
func (l oneEpoch) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements [raft.LogStore].
func (l oneEpoch) StoreLogs(logs []*raft.Log) error {
	if begins := epochOf(logs[0].Term).firstIndex(); begins > 0 && logs[0].Index >= begins {
		first, err := l.FirstIndex()
		if err == nil && first > 0 && first < begins {
			err = l.DeleteRange(first, begins-1)
		}
		if err != nil {
			return err
		}
	}
	return l.LogStore.StoreLogs(logs)
}
