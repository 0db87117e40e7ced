// Package blackout tells the start of a whole site from the failure of one machine. While there is no quorum, nobody
// sees a peer fail, and a peer that is missing afterwards has most likely not booted yet. So the first leader after
// such an outage records every peer as awaited, and counts the wait down. Each peer removes its own record when it is
// back at work. Packages lifecycle and controller decide what waits; docs/design/blackout.md has the argument.
package blackout

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// Wait is how long a peer is awaited after the quorum's return, and once more after its own. A NAS or a server with a
// disk check boots minutes later than a board.
const Wait = 5 * time.Minute

// prefix is followed by the name of a peer. The value is a [record].
const prefix = "/rookery/awaited/"

// record says that a peer is awaited. It has no time of day, because clocks may be wrong after a boot.
type record struct {
	Left time.Duration `json:"left"`
	// Reported says that the peer has written the status of its pods since the outage.
	Reported bool `json:"reported,omitempty"`
}

// decode takes an unreadable record for one whose wait is over.
func decode(kv *raftstore.KV) (r record) {
	if json.Unmarshal(kv.Value, &r) != nil {
		return record{Reported: true}
	}
	return r
}

// put writes the record if its key has that revision.
func (r record) put(key string, revision int64) raftstore.Op {
	value, _ := json.Marshal(r) // a number and a bool always encode
	return raftstore.Op{Key: key, If: revision, Kind: raftstore.Put, Value: value}
}

func remove(kv *raftstore.KV) raftstore.Op {
	return raftstore.Op{Key: kv.Key, If: kv.ModRevision, Kind: raftstore.Delete}
}

// Config is what a [Tracker] needs; all of it is required.
type Config struct {
	Self  string
	Boot  string // [cluster.Peer.Boot] of this machine now
	Store raftstore.Store
	Raft  func() raftstore.Status
	Peers func() ([]cluster.Peer, error)
	// Alive tells whether gossip sees a peer, or its daemon restarts as planned.
	Alive func(peer string) bool
	// Changed is told that [Tracker.Awaited] may answer otherwise. It must not block.
	Changed func()
	Log     *slog.Logger
}

// Tracker knows which peers are awaited after an outage. Its methods may be called concurrently.
type Tracker struct {
	cfg Config
	// outage is set when this peer has booted or has seen the quorum go, until a leader has recorded the consequences.
	outage atomic.Bool
	noted  chan struct{} // gets a value when the quorum goes
}

// New returns a tracker that knows of no outage before [Tracker.Start].
func New(cfg Config) *Tracker { return &Tracker{cfg: cfg, noted: make(chan struct{}, 1)} }

// Start notes whether the machine has booted since it last had a quorum. It is called when the store has its state, and
// before this peer announces itself or leads.
func (t *Tracker) Start() error {
	peers, err := t.cfg.Peers()
	t.outage.Store(slices.ContainsFunc(peers, func(p cluster.Peer) bool { return p.Name == t.cfg.Self && p.Boot != t.cfg.Boot }))
	return err
}

// Awaited returns for how much longer a peer is awaited; 0: it is not, or there is no leader to count. stale reports
// that the status of its pods may be from before the outage. It does not block.
func (t *Tracker) Awaited(peer string) (left time.Duration, stale bool) {
	outage := t.outage.Load() // before the record, which is written before this is cleared
	kv, _ := t.cfg.Store.Get(prefix + peer)
	if kv == nil && !outage {
		return 0, false
	}
	r := record{Left: Wait}
	if !outage {
		r = decode(kv)
	}
	switch raft := t.cfg.Raft(); {
	case raft.Recovered:
		return 0, false
	case raft.Leader == "":
		return 0, !r.Reported
	}
	return r.Left, !r.Reported
}

// write applies one operation. If its condition fails, another peer's change has won, and wakes the caller.
func (t *Tracker) write(ctx context.Context, op raftstore.Op) error {
	_, err := t.cfg.Store.Txn(ctx, raftstore.Txn{op})
	return err
}
