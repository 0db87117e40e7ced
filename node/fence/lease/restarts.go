package lease

import (
	"context"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/node/fence"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// restartsPrefix is followed by the name of a peer. The value says how long its lease is.
const (
	restartsPrefix           = "/rookery/restarts/"
	longLease, ordinaryLease = "long", "ordinary"
)

// Restarts are the planned restarts of daemons that the cluster's state has.
type Restarts struct{ Store raftstore.Store }

// Planned tells whether a peer's daemon has announced a restart, and is not back. It does not block.
func (r Restarts) Planned(peer string) bool {
	kv, _ := r.Store.Get(restartsPrefix + peer)
	return kv != nil
}

// long is [fence.Grants.Restarting].
func (r Restarts) long(peer string) bool {
	kv, _ := r.Store.Get(restartsPrefix + peer)
	return kv != nil && string(kv.Value) != ordinaryLease
}

// Expire removes the records of daemons that have not come back, until ctx ends. Otherwise each new leader would wait
// for them again. A TTL would rest on wall clocks.
func (r Restarts) Expire(ctx context.Context) error {
	for {
		old, err := r.Store.List(restartsPrefix, "", 0, 0)
		if err != nil || !backoff.Sleep(ctx, fence.RestartWait) {
			return err
		}
		for _, kv := range old.KVs {
			if err := r.remove(ctx, kv); err != nil {
				return err
			}
		}
	}
}

// remove leaves the record of a later restart alone.
func (r Restarts) remove(ctx context.Context, kv *raftstore.KV) error {
	_, err := r.Store.Txn(ctx, raftstore.Txn{{Key: kv.Key, If: kv.ModRevision, Kind: raftstore.Delete}})
	return err
}

// ownRestart implements [fence.Restarts].
type ownRestart struct{ *HolderConfig }

func (r ownRestart) Started() bool { return r.Replicating() }

func (r ownRestart) Begin(ctx context.Context, long bool) (granted bool, err error) {
	peers, err := r.Records()
	if err != nil || len(peers) < 2 {
		return false, err
	}
	op := raftstore.Op{Key: restartsPrefix + r.Self, Kind: raftstore.Put, Value: []byte(ordinaryLease)} // unless there is one
	if long {
		op.If, op.Value = raftstore.Any, []byte(longLease)
	}
	_, err = r.Restarts.Store.Txn(ctx, raftstore.Txn{op})
	return long, err
}

func (r ownRestart) End(ctx context.Context) error {
	if kv, _ := r.Restarts.Store.Get(restartsPrefix + r.Self); kv != nil {
		return r.Restarts.remove(ctx, kv)
	}
	return nil
}
