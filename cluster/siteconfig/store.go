package siteconfig

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"k8s.io/apiserver/pkg/storage/value"

	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// Prefix begins the store's keys of the records, and SecretsPrefix those of their secret values. These are apart, so
// that a backup without the keys of Secrets still has all the rest.
const (
	Prefix        = "/rookery/settings/"
	SecretsPrefix = keyring.PrivatePrefix + "settings/"
)

// Site is the name of the site's record.
const Site = "site"

const peersPrefix = "peers/"

// OfPeer is the name of the record with a peer's own values.
func OfPeer(name string) string { return peersPrefix + name }

// ErrChanged says that a record is no longer as it was read.
var ErrChanged = errors.New("somebody else has just changed the settings: look at them, and try again")

// Record is the site's settings, or a peer's own with a report on the site's.
type Record struct {
	// Serial counts the changes of the site's settings; 0: there was none. A peer's is the last that it has applied.
	Serial int64  `json:"serial,omitempty"`
	Values Values `json:"values,omitempty"`
	// Version is that of the peer's program, and Unused as in [Use].
	Version string            `json:"version,omitempty"`
	Unused  map[string]string `json:"unused,omitempty"`
	// Blocked is why the peer cannot restart for newer settings.
	Blocked string `json:"blocked,omitempty"`
}

// Sealed is a record as it is stored: its secret values are [Value.Lacking], and encrypted in Secrets.
type Sealed struct {
	Record
	Secrets map[string][]byte `json:"secrets,omitempty"`

	revision int64 // in the store; 0: it is not there
}

// Decrypt opens a secret value; see [keyring.Decrypt].
type Decrypt func(*raftstore.KV) ([]byte, error)

// Open returns the record with its secrets. Those that do not open stay lacking, and are in the error.
func (s Sealed) Open(decrypt Decrypt) (r Record, failed error) {
	r = s.Record
	r.Values = s.Values.With(nil)
	for _, key := range s.Values.Keys() {
		if s.Secrets[key] == nil {
			continue
		}
		var v Value
		plain, err := decrypt(&raftstore.KV{Key: key, Value: s.Secrets[key]})
		if err == nil {
			err = json.Unmarshal(plain, &v)
		}
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("read the setting %s: %w", key, err))
			continue
		}
		r.Values[key] = v
	}
	return r, failed
}

func secretKey(name, key string) string { return SecretsPrefix + name + "/" + key }

// read returns a record from a state, in which get finds a key or nil. One that is not there is zero.
func read(get func(key string) *raftstore.KV, name string) (s Sealed, err error) {
	kv := get(Prefix + name)
	if kv == nil {
		return s, nil
	}
	s.revision, s.Secrets = kv.ModRevision, map[string][]byte{}
	if err := json.Unmarshal(kv.Value, &s.Record); err != nil {
		return s, fmt.Errorf("decode %s: %w", kv.Key, err)
	}
	for key := range s.Values {
		if secret := get(secretKey(name, key)); secret != nil {
			s.Secrets[key] = secret.Value
		}
	}
	return s, nil
}

// keys are what the store has of a record.
func (s Sealed) keys(name string) ([]*raftstore.KV, error) {
	text, err := json.Marshal(s.Record)
	all := []*raftstore.KV{{Key: Prefix + name, Value: text}}
	for key, secret := range s.Secrets {
		all = append(all, &raftstore.KV{Key: secretKey(name, key), Value: secret})
	}
	return all, err
}

// Store has the records in the cluster's state. Reads are of this peer's copy, and need no quorum.
type Store struct {
	raftstore.Store
	Keys value.Transformer // that of Secrets
}

// Read returns a record as it is stored. One that is not there is zero.
func (s Store) Read(name string) (Sealed, error) {
	return read(func(key string) *raftstore.KV { kv, _ := s.Get(key); return kv }, name)
}

// Decrypt is the [Decrypt] of this peer's keys.
func (s Store) Decrypt(kv *raftstore.KV) ([]byte, error) {
	plain, _, err := s.Keys.TransformFromStorage(context.Background(), kv.Value, value.DefaultContext(kv.Key))
	return plain, err
}

// Peers names those that have a record.
func (s Store) Peers() (names []string, _ error) {
	all, err := s.List(Prefix+peersPrefix, "", 0, 0)
	for _, kv := range all.KVs {
		names = append(names, strings.TrimPrefix(kv.Key, Prefix+peersPrefix))
	}
	return names, err
}

// ErrUnencrypted says that a secret is not stored, because the cluster has no key for it.
var ErrUnencrypted = errors.New("the cluster does not encrypt secrets yet: try again in a few seconds")

func (s Store) seal(ctx context.Context, r Record) (Sealed, error) {
	sealed := Sealed{Record: r, Secrets: map[string][]byte{}}
	sealed.Values = r.Values.With(nil)
	for key, v := range r.Values {
		if !v.Secret || v.Lacking() {
			continue
		}
		plain, err := json.Marshal(v)
		if err == nil {
			sealed.Secrets[key], err = s.Keys.TransformToStorage(ctx, plain, value.DefaultContext(key))
		}
		if err == nil && bytes.Equal(plain, sealed.Secrets[key]) {
			err = ErrUnencrypted
		}
		if err != nil {
			return sealed, fmt.Errorf("encrypt %s: %w", key, err)
		}
		sealed.Values[key] = Value{Secret: true, Source: v.Source}
	}
	return sealed, nil
}

// Write replaces a record, or fails with [ErrChanged] or [ErrUnencrypted]. was is from [Store.Read].
func (s Store) Write(ctx context.Context, name string, was Sealed, r Record) error {
	next, err := s.seal(ctx, r)
	if err != nil {
		return err
	}
	kvs, err := next.keys(name)
	if err != nil {
		return err
	}
	var txn raftstore.Txn
	for _, kv := range kvs {
		txn = append(txn, raftstore.Op{Key: kv.Key, If: raftstore.Any, Kind: raftstore.Put, Value: kv.Value})
	}
	return s.commit(ctx, name, was, next, txn)
}

// Delete removes a record, as [Store.Write] replaces one.
func (s Store) Delete(ctx context.Context, name string, was Sealed) error {
	return s.commit(ctx, name, was, Sealed{}, raftstore.Txn{{Key: Prefix + name, Kind: raftstore.Delete}})
}

// commit completes a transaction that begins with the record's own key.
func (s Store) commit(ctx context.Context, name string, was, next Sealed, txn raftstore.Txn) error {
	txn[0].If = was.revision
	for key := range was.Secrets {
		if next.Secrets[key] == nil {
			txn = append(txn, raftstore.Op{Key: secretKey(name, key), If: raftstore.Any, Kind: raftstore.Delete})
		}
	}
	result, err := s.Txn(ctx, txn)
	if err == nil && !result.Applied {
		return ErrChanged
	}
	return err
}
