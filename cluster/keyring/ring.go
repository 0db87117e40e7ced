// Package keyring encrypts Secrets at rest: in the log, in snapshots and in backups of the cluster's state. It has the
// file of keys on this peer, the transformer that the API stores Secrets with, and what the leader does to give all peers
// a key and to write with it what is there. How keys reach another peer is up to package peer.
//
// See docs/design/secrets.md.
package keyring

import (
	"context"
	"slices"
	"sync"

	"k8s.io/apiserver/pkg/storage/value"

	"github.com/rundigitalplatform/rookery/raftstore"
)

// Store is what this package needs of [raftstore.Store].
type Store interface {
	Get(key string) (*raftstore.KV, int64)
	List(prefix, start string, at int64, limit int) (raftstore.ListResult, error)
	Txn(ctx context.Context, txn raftstore.Txn) (raftstore.Result, error)
	Sync(ctx context.Context) error
}

// Ring is the keys that this peer has, and the [value.Transformer] of Secrets. Which of the keys is written with is the
// same on all peers, because the store says so ([Record]). It is safe for concurrent use.
type Ring struct {
	file       File
	unreadable error
	store      Store

	mu   sync.Mutex
	keys []Key
	made value.Transformer // of keys, and of the record below
	of   *raftstore.KV
}

var _ value.Transformer = (*Ring)(nil)

// Open reads the keys in a file, which need not exist, and seals or unseals them if that is wanted. One that cannot be read is
// no error, because other peers have the keys too: see [Ring.Unreadable].
func Open(file File, store Store) (*Ring, error) {
	r := &Ring{file: file, store: store}
	if r.keys, r.unreadable = file.Read(); len(r.keys) > 0 && file.misplaced() {
		return r, file.Write(r.keys)
	}
	return r, nil
}

// Unreadable is why keys could not be read at the start; nil: they could.
func (r *Ring) Unreadable() error { return r.unreadable }

// Path is where the keys are in clear text, unless they are sealed.
func (r *Ring) Path() string { return r.file.Path }

// Keys are those that this peer has.
func (r *Ring) Keys() []Key {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.keys)
}

// Add takes in the keys that are new and not retired. They are on disk when it returns.
func (r *Ring) Add(keys []Key) error {
	retired := r.record().Retired
	return r.change(func(have []Key) []Key {
		for _, k := range keys {
			if !has(have, k.Name) && !slices.Contains(retired, k.Name) {
				have = append(have, k)
			}
		}
		return have
	})
}

// drop removes keys by name.
func (r *Ring) drop(names []string) error {
	return r.change(func(have []Key) []Key {
		return slices.DeleteFunc(have, func(k Key) bool { return slices.Contains(names, k.Name) })
	})
}

func (r *Ring) change(f func([]Key) []Key) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := f(slices.Clone(r.keys))
	if slices.Equal(now, r.keys) {
		return nil
	}
	if err := r.file.Write(now); err != nil {
		return err
	}
	r.keys, r.made = now, nil
	return nil
}

// Missing is the name of the key that Secrets are written with, if this peer does not have it.
func (r *Ring) Missing() string {
	if current := r.record().Key; current != "" && !has(r.Keys(), current) {
		return current
	}
	return ""
}

func (r *Ring) record() Record {
	kv, _ := r.store.Get(RecordKey)
	return decodeRecord(kv)
}

// TransformFromStorage implements [value.Transformer]. It also reads what was stored in clear text.
func (r *Ring) TransformFromStorage(ctx context.Context, data []byte, about value.Context) (out []byte, stale bool, err error) {
	return r.transformer().TransformFromStorage(ctx, data, about)
}

// TransformToStorage implements [value.Transformer]. Before the cluster has a key, it changes nothing.
func (r *Ring) TransformToStorage(ctx context.Context, data []byte, about value.Context) ([]byte, error) {
	return r.transformer().TransformToStorage(ctx, data, about)
}

// transformer is that of the keys here and the record as it is now.
func (r *Ring) transformer() value.Transformer {
	kv, _ := r.store.Get(RecordKey)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.made == nil || r.of != kv {
		r.made, r.of = transformer(r.keys, decodeRecord(kv).Key), kv
	}
	return r.made
}

func has(keys []Key, name string) bool {
	return slices.ContainsFunc(keys, func(k Key) bool { return k.Name == name })
}
