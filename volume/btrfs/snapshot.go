package btrfs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume"
)

// Snapshot implements volume.Snapshotter. It writes nothing if nothing has changed.
func (s *Store) Snapshot(_ context.Context, name string) (volume.Snapshot, error) {
	path, err := s.Path(name)
	if err != nil {
		return volume.Snapshot{}, err
	}
	taken, err := s.snapshot(name, path)
	if err != nil {
		return volume.Snapshot{}, fmt.Errorf("take a snapshot of volume %s: %w", name, err)
	}
	return taken, nil
}

func (s *Store) snapshot(name, path string) (volume.Snapshot, error) {
	var newest volume.Snapshot
	all, err := s.Snapshots(name)
	if err != nil {
		return newest, err
	}
	if len(all) > 0 {
		newest = all[len(all)-1]
		if same, err := unchanged(path, filepath.Join(filepath.Dir(path), newest.ID)); same || err != nil {
			return newest, err
		}
	}
	s.warnOfSubvolumes(name, path)
	taken := volume.NewSnapshot(time.Now(), newest)
	return taken, copySubvolume(path, filepath.Join(filepath.Dir(path), taken.ID), readOnly)
}

// unchanged is whether files are what they were in a snapshot.
func unchanged(path, snapshot string) (bool, error) {
	then, err := subvolume(snapshot)
	if err != nil {
		return false, err
	}
	for synced := false; ; synced = true {
		now, err := subvolume(path)
		taken := then.parent == now.uuid && now.changed <= then.made // not every kernel touches what it takes a snapshot of
		restored := now.parent == then.uuid && now.changed == now.made
		if err != nil || !taken && !restored || synced {
			return taken || restored, err
		}
		// What is in memory only does not show. This writes nothing if there is nothing.
		if err := at(path, func(f *os.File) error { return unix.Syncfs(int(f.Fd())) }); err != nil {
			return false, err
		}
	}
}

func (s *Store) warnOfSubvolumes(name, path string) {
	info, err := subvolume(path)
	if err != nil {
		return // the snapshot will say it
	}
	var inside []uint64
	err = at(path, func(f *os.File) (err error) {
		inside, err = subvolumesIn(f, info.id)
		return err
	})
	if err != nil || len(inside) > 0 {
		s.log.Warn("a pod has made btrfs subvolumes in its volume: what is in them is in no snapshot, and not limited", "volume", name, "subvolumes", len(inside), "err", err)
	}
}

// Restore implements volume.Snapshotter. The volume keeps its size.
func (s *Store) Restore(_ context.Context, name, id string) error {
	from, err := s.Find(name, id)
	if err != nil {
		return err
	}
	if err := restore(from); err != nil {
		return fmt.Errorf("restore volume %s from %s: %w", name, id, err)
	}
	return nil
}

func restore(from string) error {
	path, size := filepath.Join(filepath.Dir(from), files), int64(0)
	switch old, err := subvolume(path); {
	case err == nil:
		if err := at(path, func(f *os.File) (err error) { size, err = limitOf(f, old.id); return err }); err != nil {
			return err
		}
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	if err := errors.Join(deleteSubvolume(path+half), dropParts(filepath.Dir(from), "")); err != nil {
		return err
	}
	if err := copySubvolume(from, path+half, 0); err != nil {
		return err
	}
	return appear(path, size)
}

// Clone implements volume.Snapshotter.
func (s *Store) Clone(_ context.Context, name, from, id string) error {
	source, err := s.Find(from, id)
	if err != nil {
		return err
	}
	dir, err := s.At(name)
	if err != nil {
		return err
	}
	path := filepath.Join(dir, id)
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	if err = os.MkdirAll(dir, 0o700); err == nil {
		err = copySubvolume(source, path, readOnly)
	}
	if err != nil {
		_ = unix.Rmdir(dir) // if it is empty; else it is needed
		return fmt.Errorf("clone snapshot %s of volume %s: %w", id, from, err)
	}
	return nil
}

// Retire implements volume.Snapshotter.
func (s *Store) Retire(_ context.Context, name string) error {
	dir, err := s.At(name)
	if err != nil {
		return err
	}
	if err := forget(filepath.Join(dir, files)); err != nil {
		return fmt.Errorf("delete the files of volume %s: %w", name, err)
	}
	return nil
}

// Forget implements volume.Snapshotter.
func (s *Store) Forget(_ context.Context, name, id string) error {
	path, err := s.Find(name, id)
	if errors.Is(err, volume.ErrNoSnapshot) {
		return nil
	}
	if err == nil {
		err = forget(path)
	}
	if errors.Is(err, unix.EPERM) {
		err = errors.New("it is being sent")
	}
	if err != nil {
		return fmt.Errorf("forget snapshot %s of volume %s: %w", id, name, err)
	}
	return nil
}

// forget deletes a subvolume of a volume, and the volume's directory after the last one.
func forget(path string) error {
	if err := deleteSubvolume(path); err != nil {
		return err
	}
	above := filepath.Dir(filepath.Dir(path))
	if err := at(above, dropGroups); err != nil {
		return fmt.Errorf("delete the quota groups of what was deleted: %w", err)
	}
	if err := unix.Rmdir(filepath.Dir(path)); err != nil && !errors.Is(err, unix.ENOTEMPTY) && !errors.Is(err, unix.ENOENT) {
		return err
	}
	return nil
}
