package btrfs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume"
)

// Restore implements volume.Snapshotter. Files that were there pass on their size; else there is no limit until
// Create sets one.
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
	if err == nil {
		err = forgetGrafts(filepath.Dir(path), id)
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
