// Package take is where a backup is made. It runs in the daemon, and writes the cluster's state, its identity and, if
// wanted, the keys of its Secrets, the files of its volumes and its images to a stream. It stores nothing: package save does that
// for `rookery backup save`, and package schedule for the leader. Package backup is the file's format.
package take

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"io"
	"time"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/cluster/rotation"
)

// syncTime is how long a backup waits for a quorum.
const syncTime = 5 * time.Second

// Store is the cluster's state. [raftstore.Replicated] is one.
type Store interface {
	rotation.Store
	Export(w io.Writer) (revision int64, err error)
}

// Keys are those of Secrets. [keyring.Ring] has them.
type Keys interface {
	Used() ([]string, error)
	Keys() []keyring.Key
}

// Config is what a [Taker] needs; all but Images is required.
type Config struct {
	Version  string // of this program
	Identity *identity.Identity
	Store    Store
	Keys     Keys
	Records  func() ([]cluster.Peer, error)
	Volumes  Volumes
	Images   Images
}

// Taker makes backups on any peer. Its methods may be called concurrently.
type Taker struct{ cfg Config }

// New returns a taker of this peer's state.
func New(cfg Config) *Taker { return &Taker{cfg: cfg} }

// ClusterID names the cluster. It stays the same, whoever belongs to the cluster.
func (t *Taker) ClusterID() (string, error) {
	first, err := rotation.First(t.cfg.Store)
	if err != nil || first != "" {
		return first[:min(8, len(first))], err
	}
	pin := t.cfg.Identity.Pin()
	return hex.EncodeToString(pin[:4]), nil
}

// Series is the value of [backup.SeriesKey].
func (t *Taker) Series() string {
	if kv, _ := t.cfg.Store.Get(backup.SeriesKey); kv != nil {
		return string(kv.Value)
	}
	return ""
}

// Take returns the cluster's state, as new as can be had within some seconds, its identity and, if keys is set, the
// keys of its Secrets. It names the images that no registry has: see [backup.Backup.SaveImages].
func (t *Taker) Take(ctx context.Context, keys bool) (*backup.Backup, error) {
	quorum, cancel := context.WithTimeout(ctx, syncTime)
	defer cancel()
	id, err := t.ClusterID()
	if err != nil {
		return nil, err
	}
	b := &backup.Backup{Info: backup.Info{
		Cluster: id, Made: time.Now().UTC().Truncate(time.Second), Version: t.cfg.Version,
		Island: t.cfg.Store.Sync(quorum) != nil,
	}}
	b.Series = t.Series()
	bundle, err := t.cfg.Identity.Bundle(nil)
	if err != nil {
		return nil, err
	}
	if b.Identity, err = json.Marshal(bundle); err != nil {
		return nil, err
	}
	var state bytes.Buffer
	if b.Revision, err = t.cfg.Store.Export(&state); err != nil {
		return nil, err
	}
	b.State = state.Bytes()
	if b.SecretsKeys, err = t.cfg.Keys.Used(); err != nil {
		return nil, err
	}
	if keys {
		if b.Keys, err = keyring.Encode(t.cfg.Keys.Keys()); err != nil {
			return nil, err
		}
	}
	if err := t.listImages(ctx, b); err != nil {
		return nil, err
	}
	peers, err := t.cfg.Records()
	for _, r := range peers {
		b.Peers = append(b.Peers, r.Name)
	}
	return b, err
}
