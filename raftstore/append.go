package raftstore

import "github.com/hashicorp/raft"

// maxAppend bounds a request for entries, in bytes; a single entry may be more. A slow line carries as much in a second
// or two, so that a peer behind one catches up request by request instead of beginning anew with each.
const maxAppend = 256 << 10

// raftTransport is Raft's network transport, which counts entries, bounded by their size.
type raftTransport struct {
	*raft.NetworkTransport
	rpcs    *inOrder
	stalled func() bool // see [Replicated.stalled]
}

// AppendEntries implements [raft.Transport].
func (t raftTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if t.stalled() {
		return errStalled
	}
	bound(args)
	return t.NetworkTransport.AppendEntries(id, target, args, resp)
}

// bound leaves what is too much to a later request: Raft goes on after the last entry that it finds in this one. No
// more is called committed than the receiver has by then.
func bound(args *raft.AppendEntriesRequest) {
	size := 0
	for i, entry := range args.Entries {
		if size += len(entry.Data); size > maxAppend && i > 0 {
			args.Entries = args.Entries[:i]
			break
		}
	}
	if n := len(args.Entries); n > 0 {
		args.LeaderCommitIndex = min(args.LeaderCommitIndex, args.Entries[n-1].Index)
	}
}
