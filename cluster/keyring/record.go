package keyring

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/rundigitalplatform/rookery/raftstore"
)

const (
	// RecordKey is the store's key of [Record].
	RecordKey = "/rookery/secrets-key"
	// SecretsPrefix begins the store's keys of Secrets.
	SecretsPrefix = "/registry/secrets/"
	// PrivatePrefix begins those of Rookery's own secrets, which are encrypted alike, and which the API does not show.
	PrivatePrefix = "/rookery/private/"
)

// Record is what the cluster wants of its keys. It has names only; the keys never get into the store.
type Record struct {
	// Key is the one that Secrets are written with; "": they are in clear text.
	Key string `json:"key"`
	// Rotate says that there is to be another one.
	Rotate bool `json:"rotate,omitempty"`
	// Retired are used nowhere any more. Peers delete them.
	Retired []string `json:"retired,omitempty"`
}

// decodeRecord is zero for nil. What cannot be read is a later version's, and names no key that is here.
func decodeRecord(kv *raftstore.KV) Record {
	if kv == nil {
		return Record{}
	}
	v, _ := kv.Memo(func(kv *raftstore.KV) (any, error) {
		var r Record
		if err := json.Unmarshal(kv.Value, &r); err != nil {
			r = Record{Key: "unreadable"}
		}
		return r, nil
	})
	r, _ := v.(Record)
	return r
}

// Progress is how far a rotation is.
type Progress struct {
	Key string `json:"key"` // that Secrets are written with
	// Waits: the leader has not made the new key yet, or not all living peers have it.
	Waits bool `json:"waits"`
	// Left are the Secrets that are not written with it yet.
	Left int `json:"left"`
}

// Progress reads the local state.
func (r *Ring) Progress() (Progress, error) {
	rec := r.record()
	stale, err := staleSecrets(r.store, rec.Key)
	return Progress{Key: rec.Key, Waits: rec.Rotate || rec.Key == "", Left: len(stale)}, err
}

// Rotate asks the leader for another key. It returns before there is one.
func (r *Ring) Rotate(ctx context.Context) error {
	if err := r.store.Sync(ctx); err != nil {
		return err
	}
	return update(ctx, r.store, func(rec *Record) error {
		if rec.Key == "" {
			return errors.New("the Secrets of this cluster are not encrypted yet: update rookery on all peers")
		}
		rec.Rotate = true
		return nil
	})
}

// maxRaces bounds how often a write is tried again because another one came before.
const maxRaces = 16

// update changes the record, and other keys with it.
func update(ctx context.Context, store Store, f func(*Record) error, more ...raftstore.Op) error {
	for range maxRaces {
		kv, _ := store.Get(RecordKey)
		rec := decodeRecord(kv)
		if err := f(&rec); err != nil {
			return err
		}
		op := raftstore.Op{Key: RecordKey, Kind: raftstore.Put}
		if kv != nil {
			op.If = kv.ModRevision
		}
		var err error
		if op.Value, err = json.Marshal(rec); err != nil {
			return fmt.Errorf("encode record of keys: %w", err)
		}
		res, err := store.Txn(ctx, append(raftstore.Txn{op}, more...))
		if err != nil || res.Applied {
			return err
		}
		if err := store.Sync(ctx); err != nil {
			return err
		}
	}
	return errors.New("change the key of Secrets: another change is in progress; try again")
}

// staleSecrets are those that are not encrypted with the key of that name.
func staleSecrets(store Store, key string) (stale []*raftstore.KV, err error) {
	for _, prefix := range []string{SecretsPrefix, PrivatePrefix} {
		list, err := store.List(prefix, "", 0, 0)
		if err != nil {
			return nil, fmt.Errorf("list Secrets: %w", err)
		}
		for _, kv := range list.KVs {
			if keyOf(kv.Value) != key {
				stale = append(stale, kv)
			}
		}
	}
	return stale, nil
}
