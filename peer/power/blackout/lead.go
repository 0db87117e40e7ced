package blackout

import (
	"context"
	"fmt"
	"time"

	"github.com/rundigitalplatform/rookery/raftstore"
)

// step is how often the leader writes what is left of a wait. A change of leader prolongs a wait by less than that.
const step = 10 * time.Second

// Lead records the peers as awaited if this term ends an outage, and counts all waits down. It returns when ctx ends or
// a write fails.
func (t *Tracker) Lead(ctx context.Context) error {
	recovered := t.cfg.Raft().Recovered // a person has said that the others are lost
	for {
		if t.outage.Load() {
			if err := t.awaitAll(ctx); err != nil {
				return fmt.Errorf("record the peers as awaited: %w", err)
			}
			t.outage.Store(false)
			t.cfg.Changed()
		}
		list, err := t.cfg.Store.List(prefix, "", 0, 0)
		if err != nil {
			return fmt.Errorf("list the awaited peers: %w", err)
		}
		passed := Wait
		if !recovered || len(list.KVs) == 0 {
			var due <-chan time.Time
			if len(list.KVs) > 0 {
				due = time.After(step)
			}
			select {
			case <-ctx.Done():
				return nil
			case <-t.noted:
				continue
			case <-due:
				passed = step
			}
		}
		if err := t.countDown(ctx, list.KVs, passed); err != nil {
			return fmt.Errorf("count down the wait for a peer: %w", err)
		}
	}
}

// countDown shortens the waits of records that have not changed meanwhile.
func (t *Tracker) countDown(ctx context.Context, records []*raftstore.KV, passed time.Duration) error {
	for _, kv := range records {
		op, r := remove(kv), decode(kv)
		if r.Left -= passed; r.Left > 0 {
			op = r.put(kv.Key, kv.ModRevision)
		}
		if err := t.write(ctx, op); err != nil {
			return err
		}
	}
	return nil
}

// awaitAll records all peers that run pods, this one and the living included: their disks may still be missing.
func (t *Tracker) awaitAll(ctx context.Context) error {
	peers, err := t.cfg.Peers()
	if err != nil || len(peers) < 2 {
		return err
	}
	var all raftstore.Txn
	for _, p := range peers {
		if !p.Witness && !p.Power.Off() {
			all = append(all, record{Left: Wait}.put(prefix+p.Name, raftstore.Any))
		}
	}
	if len(all) == 0 {
		return nil
	}
	if _, err := t.cfg.Store.Txn(ctx, all); err != nil {
		return err
	}
	t.cfg.Log.Info("the quorum is back after an outage: volumes wait for their peers", "for", Wait)
	return nil
}
