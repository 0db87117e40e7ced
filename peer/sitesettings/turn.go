package sitesettings

import (
	"context"
	"time"

	"github.com/rundigitalplatform/rookery/cluster/siteconfig"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// turnKey has the name of the peer that restarts for the settings.
const turnKey = siteconfig.Prefix + "turn"

// turnTime is how long a peer that does not come back holds up the others. It is longer than the 90 s of a planned
// restart. Each peer measures it by itself: a TTL would rest on wall clocks.
const turnTime = 2 * time.Minute

// turn lets one peer restart at a time, so that the quorum holds.
type turn struct {
	self  string
	store raftstore.Store

	seen  int64 // the revision of another peer's turn
	since time.Time
}

// take tells whether it is this peer's turn now. It does not wait.
func (t *turn) take(ctx context.Context) (bool, error) {
	op := raftstore.Op{Key: turnKey, Kind: raftstore.Put, Value: []byte(t.self)}
	if kv, _ := t.store.Get(turnKey); kv != nil {
		if op.If = kv.ModRevision; op.If != t.seen {
			t.seen, t.since = op.If, time.Now()
		}
		if time.Since(t.since) < turnTime {
			return false, nil
		}
	}
	result, err := t.store.Txn(ctx, raftstore.Txn{op})
	return err == nil && result.Applied, err
}

// end gives up the turn, if it is this peer's.
func (t *turn) end(ctx context.Context) error {
	kv, _ := t.store.Get(turnKey)
	if kv == nil || string(kv.Value) != t.self {
		return nil
	}
	_, err := t.store.Txn(ctx, raftstore.Txn{{Key: turnKey, If: kv.ModRevision, Kind: raftstore.Delete}})
	return err
}
