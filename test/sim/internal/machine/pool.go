package machine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/btrfs"
	"github.com/rundigitalplatform/rookery/volume/store/plain"
	"github.com/rundigitalplatform/rookery/volume/store/pools"
)

// poolDir is the directory of a pool's volumes. A peer would take "plain" for a pool without btrfs, and "pool" for a mount.
const poolDir = "subvolumes"

// pool stands in for btrfs. It is a plain store that does not tell what its snapshots cost, so that they are taken as
// often as on btrfs.
type pool struct {
	pools.Store
	disk    *Disk
	process *Process
}

func (d disksOf) OpenPool(cfg btrfs.Config) (pools.Store, error) {
	store, err := call(d.process, func() (*plain.Store, error) {
		return plain.Open(plain.Config{Dir: filepath.Join(cfg.Dir, poolDir), Freeze: d.holdStill})
	})
	return pool{store, d.Disk, d.process}, err
}

// SetPoolBroken has the pool fail to receive snapshots, or work again.
func (d *Disk) SetPoolBroken(broken bool) { d.poolBroken.Store(broken) }

func (d *Disk) holdStill(context.Context, string) (thaw func() error, any bool, err error) {
	d.snapshots.Add(1)
	return func() error { d.snapshots.Add(-1); return nil }, false, nil
}

func (p pool) Create(ctx context.Context, name string, size int64) error {
	return p.process.do(func() error { return p.Store.Create(ctx, name, size) })
}

func (p pool) Remove(ctx context.Context, name string) error {
	return p.process.do(func() error { return p.Store.Remove(ctx, name) })
}

func (p pool) Snapshot(ctx context.Context, name string) (volume.Snapshot, error) {
	return call(p.process, func() (volume.Snapshot, error) { return p.Store.Snapshot(ctx, name) })
}

func (p pool) SnapshotAll(ctx context.Context, names []string) ([]volume.Snapshot, error) {
	return call(p.process, func() ([]volume.Snapshot, error) { return p.Store.SnapshotAll(ctx, names) })
}

func (p pool) Receive(ctx context.Context, name string, r io.Reader) (volume.Snapshot, error) {
	if p.disk.poolBroken.Load() {
		return volume.Snapshot{}, fmt.Errorf("receive a snapshot of %s: %w", name, syscall.EIO)
	}
	return call(p.process, func() (volume.Snapshot, error) { return p.Store.Receive(ctx, name, r) })
}

func (p pool) Restore(ctx context.Context, name, snapshot string) error {
	return p.process.do(func() error { return p.Store.Restore(ctx, name, snapshot) })
}

func (p pool) Clone(ctx context.Context, name, from, snapshot string) error {
	return p.process.do(func() error { return p.Store.Clone(ctx, name, from, snapshot) })
}

func (p pool) Retire(ctx context.Context, name string) error {
	return p.process.do(func() error { return p.Store.Retire(ctx, name) })
}

func (p pool) Forget(ctx context.Context, name, snapshot string) error {
	return p.process.do(func() error { return p.Store.Forget(ctx, name, snapshot) })
}

// VolumeFiles returns the contents of all files of a name that the pool has, in volumes and in snapshots.
func (d *Disk) VolumeFiles(name string) (contents [][]byte, err error) {
	err = filepath.WalkDir(d.poolDir(), func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Name() == name {
			var content []byte
			content, err = os.ReadFile(path)
			contents = append(contents, content)
		}
		if errors.Is(err, fs.ErrNotExist) { // a snapshot was just deleted
			return nil
		}
		return err
	})
	return contents, err
}

// Holds tells whether a power cut would leave some data on the disk: in a mirror's journal, or in a volume's file of a name.
func (d *Disk) Holds(name string, data []byte) (bool, error) {
	has := func(content []byte) bool { return bytes.Contains(content, data) }
	segments, _ := filepath.Glob(filepath.Join(filepath.Dir(d.poolDir()), "journal", "*")) // the pattern is valid
	for _, path := range segments {
		if synced, _ := d.synced.Of(path); has(synced) { // one that has just gone was passed by a snapshot
			return true, nil
		}
	}
	files, err := d.VolumeFiles(name)
	return slices.ContainsFunc(files, has), err
}

func (d *Disk) poolDir() string { return filepath.Join(d.DataDir(), "volumes", "replicated", poolDir) }
