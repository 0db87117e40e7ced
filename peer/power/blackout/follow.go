package blackout

import (
	"context"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// poll is how often a peer looks again during an outage, and while it is awaited itself.
const poll = 250 * time.Millisecond

// Watch notes the loss of the quorum, and that another leader has dealt with it, until ctx ends. gossip gets a value
// when [Config.Alive] may answer otherwise.
func (t *Tracker) Watch(ctx context.Context, gossip <-chan struct{}) error {
	var followed uint64 // the term whose leader this peer followed at the last look; 0: none
	for {
		raft := t.cfg.Raft()
		minority := t.inMinority(raft)
		// Neither sign is enough alone: an election may be slow, and gossip may miss a busy peer.
		if minority && raft.Leader == "" {
			t.outage.Store(true)
			select {
			case t.noted <- struct{}{}: // this peer may have won an election since it looked
			default:
			}
		}
		switch {
		case !t.outage.Load() || !t.follows(ctx, raft):
			followed = 0
		case followed != raft.Term: // a new leader may still be writing its records
			followed = raft.Term
		default:
			t.outage.Store(false)
			t.cfg.Changed()
		}
		var again <-chan time.Time
		if minority || t.outage.Load() {
			again = time.After(poll)
		}
		wakes := gossip
		if followed != 0 && again != nil {
			wakes = nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-wakes:
		case <-again:
		}
	}
}

// inMinority tells whether gossip misses so many voters that the rest is no quorum.
func (t *Tracker) inMinority(raft raftstore.Status) bool {
	alive := 0
	for _, voter := range raft.Voters {
		if t.cfg.Alive(voter) {
			alive++
		}
	}
	return len(raft.Voters) > 0 && 2*alive <= len(raft.Voters)
}

// follows tells whether this peer has caught up with another leader. A witness does not count: it records nothing, and
// hands its leadership over.
func (t *Tracker) follows(ctx context.Context, raft raftstore.Status) bool {
	if raft.Leader == "" || raft.Leader == t.cfg.Self || t.cfg.Store.Sync(ctx) != nil {
		return false
	}
	peers, err := t.cfg.Peers()
	return err == nil && slices.ContainsFunc(peers, func(p cluster.Peer) bool { return p.Name == raft.Leader && !p.Witness })
}

// Progress is how far this peer has come since its start. Its functions must not block.
type Progress struct {
	// Reported tells whether the API has the status of all pods from this daemon.
	Reported func() bool
	// Resumed tells whether a failover of this peer's volumes would lose nothing from before its start.
	Resumed func() bool
}

// Return keeps this peer's record up to date with its progress, and tells of changes of all records, until ctx ends.
func (t *Tracker) Return(ctx context.Context, p Progress) error {
	return raftstore.OnChange(ctx, t.cfg.Store, []string{prefix}, func(ctx context.Context, changed <-chan struct{}) error {
		var again <-chan time.Time
		for reported := false; ; {
			select {
			case <-ctx.Done():
				return nil
			case <-changed:
				t.cfg.Changed()
			case <-again:
				// A look later, so that the informers of the other peers have the status too.
				if kv, _ := t.cfg.Store.Get(prefix + t.cfg.Self); kv != nil && reported {
					t.advance(ctx, kv, p)
				}
				reported, again = p.Reported(), nil
			}
			if kv, _ := t.cfg.Store.Get(prefix + t.cfg.Self); kv != nil && again == nil {
				again = time.After(poll)
			}
		}
	})
}

// advance ends the wait for this peer, or begins it anew for its disks. A failed write is repeated at the next look.
func (t *Tracker) advance(ctx context.Context, kv *raftstore.KV, p Progress) {
	var err error
	if p.Resumed() {
		err = t.write(ctx, remove(kv))
	} else if !decode(kv).Reported {
		err = t.write(ctx, record{Left: Wait, Reported: true}.put(kv.Key, kv.ModRevision))
	}
	if err != nil {
		t.cfg.Log.Debug("the return of this peer is recorded later", "err", err)
	}
}
