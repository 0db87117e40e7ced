package plain

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/shelf"
)

// Restore implements volume.Snapshotter.
func (s *Store) Restore(ctx context.Context, name, id string) error {
	from, err := s.Find(name, id)
	if err != nil {
		return err
	}
	if err := restore(ctx, from); err != nil {
		return fmt.Errorf("restore volume %s from %s: %w", name, id, err)
	}
	return nil
}

func restore(ctx context.Context, from string) error {
	dir := filepath.Dir(from)
	path := filepath.Join(dir, shelf.Files)
	if err := errors.Join(os.RemoveAll(path+shelf.Half), dropParts(dir)); err != nil {
		return err
	}
	if _, err := capture(ctx, from, path+shelf.Half); err != nil {
		return err
	}
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		err = appear(path)
		if err != nil {
			return err
		}
	} else if err := errors.Join(settle(path), unix.Renameat2(unix.AT_FDCWD, path+shelf.Half, unix.AT_FDCWD, path, unix.RENAME_EXCHANGE)); err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(path+shelf.Half), settle(path)); err != nil {
		return err
	}
	now, err := stampsOf(path)
	if err != nil {
		return err
	}
	return agree(dir, copied{filepath.Base(from), now})
}

// Clone implements volume.Snapshotter.
func (s *Store) Clone(ctx context.Context, name, from, id string) error {
	source, err := s.Find(from, id)
	if err != nil {
		return err
	}
	dir, err := s.At(name)
	if err != nil {
		return err
	}
	if _, err := s.Find(name, id); err == nil {
		return nil
	}
	path := filepath.Join(dir, id)
	err = errors.Join(os.MkdirAll(dir, 0o700), os.RemoveAll(path+shelf.Half))
	if err == nil {
		err = share(ctx, source, path+shelf.Half)
	}
	if err == nil {
		err = appear(path)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("clone snapshot %s of volume %s: %w", id, from, err), os.RemoveAll(path+shelf.Half), rmdir(dir))
	}
	return nil
}

// share copies a snapshot, and both have the same inodes.
func share(ctx context.Context, from, to string) error {
	all, err := stampsOf(from)
	if err != nil {
		return err
	}
	relative, err := filepath.Rel(filepath.Dir(to), from)
	if err != nil {
		return err
	}
	_, err = capture(ctx, from, to, copied{relative, all})
	return err
}

// Retire implements volume.Snapshotter.
func (s *Store) Retire(_ context.Context, name string) error {
	dir, err := s.At(name)
	if err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(filepath.Join(dir, notes)), forget(filepath.Join(dir, shelf.Files))); err != nil {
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
	if err != nil {
		return fmt.Errorf("forget snapshot %s of volume %s: %w", id, name, err)
	}
	return nil
}

// forget deletes a directory of a volume, of which nothing is half there at any time, and the volume's own after the last one.
func forget(path string) error {
	if err := os.RemoveAll(path + shelf.Half); err != nil {
		return err
	}
	if err := os.Rename(path, path+shelf.Half); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return errors.Join(os.RemoveAll(path+shelf.Half), rmdir(filepath.Dir(path)))
}
