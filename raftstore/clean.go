package raftstore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/hashicorp/raft"
)

// CleanKey has a number. When it grows, each peer removes from its files what was overwritten or deleted before: older log
// entries and snapshots, and what is left of them in the log's file. That is for once in a while, when something must not be
// found there. Followers that are behind get a snapshot afterwards.
const CleanKey = "/rookery/clean"

// cleanMark is where the number is remembered for which the files were cleaned last.
var cleanMark = []byte("RookeryClean")

// cleanAgain is when a cleaning that failed is tried once more.
const cleanAgain = 10 * time.Second

// Clean raises the number at [CleanKey]. It goes into the transaction after which all peers clean their files.
func Clean(s interface{ Get(string) (*KV, int64) }) Op {
	kv, _ := s.Get(CleanKey)
	op := Op{Key: CleanKey, Kind: Put, Value: strconv.AppendUint(nil, cleanNumber(kv)+1, 10)}
	if kv != nil {
		op.If = kv.ModRevision
	}
	return op
}

// cleanNumber is 0 for nil, and for what only a later version can read.
func cleanNumber(kv *KV) uint64 {
	if kv == nil {
		return 0
	}
	n, err := strconv.ParseUint(string(kv.Value), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// runCleaning cleans the files whenever the number says so.
func (r *Replicated) runCleaning(ctx context.Context, f *files) {
	for ctx.Err() == nil {
		w, err := r.Watch(CleanKey, r.Revision())
		if errors.Is(err, ErrClosed) {
			return
		}
		if err != nil { // a snapshot came just now
			continue
		}
		if err := r.clean(f); err == nil {
			_, _ = w.Next(ctx) // whatever ends it, the number tells what to do
		} else if ctx.Err() == nil {
			r.cfg.Logger.Warn("older state is still on disk, trying again", "err", err, "in", cleanAgain)
			select {
			case <-ctx.Done():
			case <-time.After(cleanAgain):
			}
		}
		w.Close()
	}
}

// clean does nothing if it has been done for the number.
func (r *Replicated) clean(f *files) error {
	kv, _ := r.Get(CleanKey)
	number := cleanNumber(kv)
	done, err := f.db.GetUint64(cleanMark)
	if optional(err) != nil {
		return err
	}
	if done >= number {
		return nil
	}
	until := r.fsm.applied.get()
	if err := r.await(r.raft.Load().Snapshot()); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return err
	}
	if err := f.clean(until); err != nil {
		return err
	}
	return f.db.SetUint64(cleanMark, number)
}

// clean leaves of all before an index only the newest snapshot, which has to be as new.
func (f *files) clean(until uint64) error {
	snapshots, err := f.snaps.List()
	if err != nil {
		return err
	}
	if len(snapshots) == 0 || snapshots[0].Index < until {
		return errors.New("there is no new snapshot")
	}
	first, err := f.logs.FirstIndex()
	if err != nil {
		return err
	}
	if first > 0 && first <= until {
		if err := f.logs.DeleteRange(first, until); err != nil {
			return err
		}
	}
	for _, old := range snapshots[1:] {
		if err := os.RemoveAll(filepath.Join(f.snaps.dir, old.ID)); err != nil {
			return fmt.Errorf("remove a snapshot: %w", err)
		}
	}
	return f.db.rewrite()
}
