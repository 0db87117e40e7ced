package peer

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"github.com/rundigitalplatform/rookery/backup"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cluster/rotation"
	"github.com/rundigitalplatform/rookery/keyring"
	"github.com/rundigitalplatform/rookery/raftstore"
)

const (
	// syncTime is how long a backup waits for a quorum.
	syncTime = 5 * time.Second
	// restoringMark is there while a backup is being restored: what is found beside it is half done.
	restoringMark = "restoring"
)

// clusterID is one that stays the same, whoever belongs to the cluster.
func (p *Peer) clusterID() (string, error) {
	first, err := rotation.First(p.store)
	if err != nil || first != "" {
		return first[:min(8, len(first))], err
	}
	pin := p.id.Pin()
	return hex.EncodeToString(pin[:4]), nil
}

// backup is the cluster's state, as new as can be had within some seconds, its identity and, if keys is set, the keys of its
// Secrets.
func (p *Peer) backup(ctx context.Context, keys bool) (*backup.Backup, error) {
	sync, cancel := context.WithTimeout(ctx, syncTime)
	defer cancel()
	cluster, err := p.clusterID()
	if err != nil {
		return nil, err
	}
	b := &backup.Backup{Info: backup.Info{Cluster: cluster, Made: time.Now().UTC().Truncate(time.Second), Version: p.cfg.Version, Island: p.store.Sync(sync) != nil}}
	bundle, err := p.id.Bundle(nil)
	if err != nil {
		return nil, err
	}
	if b.Identity, err = json.Marshal(bundle); err != nil {
		return nil, err
	}
	var state bytes.Buffer
	if b.Revision, err = p.store.Export(&state); err != nil {
		return nil, err
	}
	b.State = state.Bytes()
	if b.SecretsKeys, err = p.keys.Used(); err != nil {
		return nil, err
	}
	if keys {
		if b.Keys, err = keyring.Encode(p.keys.Keys()); err != nil {
			return nil, err
		}
	}
	peers, err := p.registry.Peers()
	for _, r := range peers {
		b.Peers = append(b.Peers, r.Name)
	}
	return b, err
}

// LackingKeys are the names of keys without which Secrets in a backup cannot be read, and that it does not have, nor are they
// among more.
func LackingKeys(b *backup.Backup, more []keyring.Key) ([]string, error) {
	keys, err := keysOf(b, more)
	return keyring.Lacking(b.SecretsKeys, keys), err
}

func keysOf(b *backup.Backup, more []keyring.Key) ([]keyring.Key, error) {
	if len(b.Keys) == 0 {
		return more, nil
	}
	keys, err := keyring.Decode(b.Keys)
	if err != nil {
		return nil, fmt.Errorf("read the keys of Secrets in the backup: %w", err)
	}
	return append(keys, more...), nil
}

func isPeerError(dir string) error {
	return fmt.Errorf("this machine is a peer of a cluster: stop rookery here, and move %s away", dir)
}

// CanRestore is the error of [Restore] if dir is that of a peer, so that it can be told before a backup is read.
func CanRestore(dir string) error {
	there, err := identity.Exists(dir)
	if err != nil || !there {
		return err
	}
	if _, err = os.Stat(filepath.Join(dir, restoringMark)); errors.Is(err, fs.ErrNotExist) {
		return isPeerError(dir)
	}
	return err
}

// Restore makes a machine that is no peer the first one of the cluster that a backup is of. It is that when it starts next. A
// restore that was cut off is done again. Its keys and more go to the file keysTo; Secrets that these do not open are left out.
// Volumes whose files are in the backup wait for them on this machine.
func Restore(dir string, keysTo keyring.File, name string, addrs []netip.Addr, b *backup.Backup, more []keyring.Key) error {
	there, err := identity.Exists(dir)
	if err != nil {
		return err
	}
	raft, mark := filepath.Join(dir, "raft"), filepath.Join(dir, restoringMark)
	_, err = os.Stat(mark)
	began := err == nil
	switch {
	case there && began: // only the mark was left to do
		return os.Remove(mark)
	case there:
		return isPeerError(dir)
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return err
	case began:
		if err := os.RemoveAll(raft); err != nil {
			return err
		}
	}
	bundle := &identity.Bundle{}
	if err := json.Unmarshal(b.Identity, bundle); err != nil {
		return fmt.Errorf("read the identity of the cluster: %w", err)
	}
	keys, err := keysOf(b, more)
	if err != nil {
		return err
	}
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(mark, nil, 0o600)); err != nil {
		return err
	}
	if len(keys) > 0 {
		if err := keysTo.Write(keys); err != nil {
			return err
		}
	}
	err = raftstore.Import(raftstore.Config{Name: name, Dir: raft}, bytes.NewReader(b.State), func(kv *raftstore.KV) (*raftstore.KV, error) {
		if kv = keyring.Restored(kv, keys); kv == nil {
			return nil, nil
		}
		if kv, err = awaiting(kv, b.Volumes, name); err != nil {
			return nil, err
		}
		return cluster.Restored(kv)
	})
	if err != nil {
		return err
	}
	if _, err := identity.Restore(dir, bundle, name, addrs); err != nil {
		return err
	}
	return os.Remove(mark)
}
