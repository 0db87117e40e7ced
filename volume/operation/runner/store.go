// Package runner stores operations and runs them. Any peer submits one. The leader calls the function of its kind, and so
// does each later leader until it has ended. What those functions do is up to package peer's parts.
package runner

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apiserver/pkg/authentication/user"

	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/volume/operation"
)

const (
	// prefix begins the key of each operation.
	prefix = "/rookery/operations/"
	// serialKey is written with each operation, so that two writers never decide on the same list.
	serialKey = "/rookery/operations-serial"
	// maxRunning bounds what users submit. A pinned operation reads a backup, which takes some tens of megabytes.
	maxRunning, maxPinned = 64, 8
	// Of those that have ended, so many are remembered for so long: somebody who left may come back the next day.
	maxEnded, remembered = 30, 24 * time.Hour
)

var (
	// ErrUnknown is that no operation has an ID.
	ErrUnknown = errors.New("there is no such operation: `rookery operations` lists those of the last day")
	// ErrTooMany is that no further operation is accepted now.
	ErrTooMany = errors.New("too many operations are under way: wait until one has ended")
)

// Store has the operations of a site. It implements [executor.Operations], and may be used concurrently.
type Store struct {
	// Vacate is that of [executor.Journal], and is set before any operation runs; nil: the site has no live folders.
	Vacate func(ctx context.Context, claims []string) (waits string, err error)
	// Shown names a locked claim (NAMESPACE/NAME) for a person. It may be replaced before any operation runs.
	Shown func(claim string) string

	keys   raftstore.Store
	self   string
	inline sync.Map // has the IDs for which Do is being called
}

// NewStore returns the store as one peer sees it.
func NewStore(keys raftstore.Store, self string) *Store {
	return &Store{keys: keys, self: self, Shown: func(claim string) string { return claim }}
}

// List returns the operations that run or have ended lately, the newest first. It needs no quorum.
func (s *Store) List() ([]operation.Operation, error) {
	all, err := s.stored()
	return slices.DeleteFunc(all, expired), err
}

func expired(op operation.Operation) bool {
	return op.Ended != nil && time.Since(*op.Ended) > remembered
}

func (s *Store) stored() ([]operation.Operation, error) {
	list, err := s.keys.List(prefix, "", 0, 0)
	if err != nil {
		return nil, fmt.Errorf("list operations: %w", err)
	}
	slices.SortFunc(list.KVs, func(a, b *raftstore.KV) int { return cmp.Compare(b.CreateRevision, a.CreateRevision) })
	all := make([]operation.Operation, len(list.KVs))
	for i, kv := range list.KVs {
		if err := json.Unmarshal(kv.Value, &all[i]); err != nil {
			return nil, fmt.Errorf("read %s: %w", kv.Key, err)
		}
	}
	return all, nil
}

// Conflict is the [*operation.Busy] with which an operation would be refused now, or nil.
func (s *Store) Conflict(op operation.Operation) error {
	all, err := s.stored()
	return cmp.Or(err, op.Conflict(all, s.Shown))
}

// Locked tells whether an operation has one of some claims. It needs no quorum, and is true if that cannot be read.
func (s *Store) Locked(claims ...string) bool {
	return s.Conflict(operation.Operation{Status: operation.Status{Claims: claims}}) != nil
}

// Submit stores a user's new operation. It is refused with an [*operation.Busy] or [ErrTooMany].
func (s *Store) Submit(ctx context.Context, by user.Info, op operation.Operation) (operation.Status, error) {
	op.ID, op.User = operation.Digest(rand.Text()), by.GetName()
	op.As = user.DefaultInfo{Name: by.GetName(), UID: by.GetUID(), Groups: by.GetGroups(), Extra: by.GetExtra()}
	op = s.fresh(op)
	return op.Status, s.write(ctx, op.ID, func(stored *operation.Operation, all []operation.Operation) error {
		running, pinned := 0, 0
		for _, other := range all {
			if other.Ended == nil && !other.Kind.Inline() {
				if running++; other.Pinned {
					pinned++
				}
			}
		}
		if running >= maxRunning || op.Pinned && pinned >= maxPinned {
			return ErrTooMany
		}
		*stored = op
		return op.Conflict(all, s.Shown)
	})
}

func (s *Store) fresh(op operation.Operation) operation.Operation {
	op.Peer, op.Started, op.Lines = s.self, time.Now(), []string{}
	return op
}

// Begin stores the operation of a request, unless it is under way; one that has ended begins anew. Its claims, if it
// names any, replace those that it has. Begin fails with an [*operation.Busy], and then changes nothing.
func (s *Store) Begin(ctx context.Context, op operation.Operation) error {
	return s.write(ctx, op.ID, func(stored *operation.Operation, all []operation.Operation) error {
		if stored.ID == "" || stored.Ended != nil {
			*stored = s.fresh(op)
		}
		if op.Claims != nil {
			stored.Claims = op.Claims
		}
		return op.Conflict(all, s.Shown)
	})
}

// Cancel asks an operation to end, and does not wait for that. One that has ended is marked as seen.
func (s *Store) Cancel(ctx context.Context, id string) error {
	return s.change(ctx, id, func(op *operation.Operation) {
		op.Seen, op.Cancelled = op.Ended != nil, op.Cancelled || op.Ended == nil && op.Irrevocable == ""
	})
}

// Dismiss forgets an operation if it has ended.
func (s *Store) Dismiss(ctx context.Context, id string) error {
	return s.change(ctx, id, func(op *operation.Operation) {
		if op.Ended != nil {
			*op = operation.Operation{}
		}
	})
}

func (s *Store) change(ctx context.Context, id string, edit func(*operation.Operation)) error {
	return s.write(ctx, id, func(stored *operation.Operation, _ []operation.Operation) error {
		if stored.ID == "" {
			return ErrUnknown
		}
		edit(stored)
		return nil
	})
}

// write changes one operation, by compare-and-set on all of them. The zero value stands for none.
func (s *Store) write(ctx context.Context, id string, edit func(*operation.Operation, []operation.Operation) error) error {
	for {
		serial := raftstore.Op{Key: serialKey, Kind: raftstore.Put, Value: []byte(id)}
		if kv, _ := s.keys.Get(serialKey); kv != nil {
			serial.If = kv.ModRevision
		}
		all, err := s.stored()
		if err != nil {
			return err
		}
		var op operation.Operation
		if i := slices.IndexFunc(all, func(o operation.Operation) bool { return o.ID == id }); i >= 0 {
			op = all[i]
		}
		before, err1 := json.Marshal(op)
		refusal := edit(&op, all)
		value, err2 := json.Marshal(op)
		if err := cmp.Or(refusal, err1, err2); err != nil || bytes.Equal(before, value) {
			return err
		}
		own := raftstore.Op{Key: prefix + id, If: raftstore.Any, Kind: raftstore.Put, Value: value}
		if op.ID == "" {
			own = deletion(id)
		}
		result, err := s.keys.Txn(ctx, append(pruning(all, id), serial, own))
		if err != nil {
			return fmt.Errorf("store operation %s: %w", id, err)
		} else if result.Applied {
			return nil
		}
	}
}

func deletion(id string) raftstore.Op {
	return raftstore.Op{Key: prefix + id, If: raftstore.Any, Kind: raftstore.Delete}
}

// pruning deletes the ended operations that are too old or too many, except for one.
func pruning(all []operation.Operation, except string) (txn raftstore.Txn) {
	all = slices.DeleteFunc(all, func(op operation.Operation) bool { return op.Ended == nil || op.ID == except })
	slices.SortStableFunc(all, func(a, b operation.Operation) int { return b.Ended.Compare(*a.Ended) })
	count := map[bool]int{} // inline ones apart: a project with many folders must not push out the result of a restore
	for _, op := range all {
		if count[op.Kind.Inline()]++; count[op.Kind.Inline()] >= maxEnded || expired(op) {
			txn = append(txn, deletion(op.ID))
		}
	}
	return txn
}

// Restored is what becomes of a key when a backup begins a new cluster. An operation that was under way is cancelled, so
// it only takes back what it has left in the objects.
func Restored(kv *raftstore.KV) (*raftstore.KV, error) {
	if !strings.HasPrefix(kv.Key, prefix) {
		return kv, nil
	}
	var op operation.Operation
	if err := json.Unmarshal(kv.Value, &op); err != nil {
		return nil, fmt.Errorf("restore %s: %w", kv.Key, err)
	}
	op.Cancelled, op.Seen = op.Cancelled || op.Ended == nil, true
	value, err := json.Marshal(op)
	return &raftstore.KV{Key: kv.Key, Value: value, CreateRevision: kv.CreateRevision, ModRevision: kv.ModRevision}, err
}
