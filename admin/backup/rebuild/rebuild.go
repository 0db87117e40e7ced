// Package rebuild makes a machine the first peer of the cluster that a backup is of, after all machines were lost. It
// writes a data directory, and no daemon runs meanwhile. The volumes then wait for their files, which package
// volume/files takes in.
package rebuild

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/cluster/siteconfig"
	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/volume/operation/runner"
)

// restoringMark is there while a backup is being restored: what is found beside it is half done.
const restoringMark = "restoring"

// LackingKeys are the names of keys without which Secrets in a backup cannot be read, and that it does not have, nor
// are they among more.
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
	return fmt.Errorf("this machine is a peer of a cluster: use another, or run `rookery down --folders` here, "+
		"and move %s away", dir)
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

// Restore makes a machine that is no peer the first one of the cluster that a backup is of. It is that when it starts
// next. A restore that was cut off is done again. Its keys and more go to the file keysTo; Secrets that these do not
// open are left out. Volumes whose files are in the backup wait for them on this machine.
func Restore(dir string, keysTo keyring.File, name string, addrs []netip.Addr, b *backup.Backup,
	more []keyring.Key) error {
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
	settings, err := restoreSettings(dir, b, keys)
	if err != nil {
		return err
	}
	restored := func(kv *raftstore.KV) (*raftstore.KV, error) {
		if kv = keyring.Restored(kv, keys); kv == nil || siteconfig.Owns(kv.Key) {
			return nil, nil
		}
		if kv, err = withoutCheckpoints(kv); kv == nil || err != nil {
			return nil, err
		}
		if kv, err = withoutDevices(kv); kv == nil || err != nil {
			return nil, err
		}
		if kv, err = awaiting(kv, b.Volumes, name); err != nil {
			return nil, err
		}
		if kv, err = runner.Restored(kv); err != nil {
			return nil, err
		}
		return cluster.Restored(kv)
	}
	series := &raftstore.KV{Key: backup.SeriesKey, Value: fmt.Appendf(nil, "%08x", rand.Uint32())}
	err = raftstore.Import(raftstore.Config{Name: name, Dir: raft}, bytes.NewReader(b.State), restored,
		append(settings, series)...)
	if err != nil {
		return err
	}
	if _, err := identity.Restore(dir, bundle, name, addrs); err != nil {
		return err
	}
	return os.Remove(mark)
}
