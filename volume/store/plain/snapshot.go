package plain

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/store/shelf"
)

// Restore implements volume.Snapshotter.
func (s *Store) Restore(ctx context.Context, name, id string) error {
	return shelf.Restore(s.Shelf, name, id, func(from string) error { return restore(ctx, from) })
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
	return shelf.Clone(s.Shelf, name, from, id, func(source, path string) error {
		err := os.RemoveAll(path + shelf.Half)
		if err == nil {
			err = share(ctx, source, path+shelf.Half)
		}
		if err == nil {
			err = appear(path)
		}
		if err != nil {
			return errors.Join(err, os.RemoveAll(path+shelf.Half))
		}
		return nil
	})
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
	return shelf.Retire(s.Shelf, name, func(path string) error {
		return errors.Join(os.RemoveAll(filepath.Join(filepath.Dir(path), notes)), forget(path))
	})
}

// Forget implements volume.Snapshotter.
func (s *Store) Forget(_ context.Context, name, id string) error {
	return shelf.Forget(s.Shelf, name, id, forget)
}

// forget deletes a directory of a volume, of which nothing is half there at any time, and the volume's own after the last one.
func forget(path string) error {
	if err := os.RemoveAll(path + shelf.Half); err != nil {
		return err
	}
	if err := os.Rename(path, path+shelf.Half); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return errors.Join(os.RemoveAll(path+shelf.Half), shelf.Prune(filepath.Dir(path)))
}
