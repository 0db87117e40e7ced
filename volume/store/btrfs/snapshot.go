package btrfs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/store/shelf"
)

// Restore implements volume.Snapshotter. Files that were there pass on their size; else there is no limit until
// Create sets one.
func (s *Store) Restore(_ context.Context, name, id string) error {
	return shelf.Restore(s.Shelf, name, id, func(from string) error {
		if err := s.staging.drop(filepath.Dir(from), ""); err != nil {
			return err
		}
		return restore(from)
	})
}

func restore(from string) error {
	path, size := filepath.Join(filepath.Dir(from), files), int64(0)
	switch old, err := subvolume(path); {
	case err == nil:
		if err := at(path, func(f *os.File) (err error) { size, err = sizeOf(f, old.id); return err }); err != nil {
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
	return shelf.Clone(s.Shelf, name, from, id, func(source, path string) error {
		return copySubvolume(source, path, readOnly)
	})
}

// Retire implements volume.Snapshotter.
func (s *Store) Retire(_ context.Context, name string) error {
	return shelf.Retire(s.Shelf, name, forget)
}

// Forget implements volume.Snapshotter.
func (s *Store) Forget(ctx context.Context, name, id string) error {
	return shelf.Forget(s.Shelf, name, id, func(path string) error {
		info, unknown := subvolume(path)
		awaited := unknown == nil && s.scarce() && s.holdsDeletedFiles(ctx, path)
		busy, err := s.inLongCount()
		if err == nil {
			err = s.staging.drop(filepath.Dir(path), id)
		}
		if err == nil {
			err = s.forgetSnapshot(name, path, busy)
		}
		if err == nil {
			err = forgetGrafts(filepath.Dir(path), id)
		}
		if err == nil && awaited && !busy {
			err = s.free(ctx, info.id)
		} else if err == nil {
			err = s.reclaim()
		}
		if errors.Is(err, unix.EPERM) {
			return errors.New("it is being sent")
		}
		return err
	})
}

// putOff ends the name of a snapshot that is forgotten, and goes with the volume's next one or at the next [Open].
const putOff = ".old" + half

// forgetSnapshot puts the deletion off during a count, which deletions would cancel or hold up for ever.
func (s *Store) forgetSnapshot(name, path string, counting bool) error {
	if counting {
		if latest, err := s.Latest(name); err == nil && latest != path && os.Rename(path, path+putOff) == nil {
			return nil
		}
	}
	return forget(path)
}

// forget deletes a subvolume of a volume, and the volume's directory after the last one.
func forget(path string) error {
	old, _ := fs.Glob(os.DirFS(filepath.Dir(path)), "*"+putOff) // the pattern is valid
	for _, name := range old {
		// EPERM: it is being sent, and waits for the next time.
		if err := deleteSubvolume(filepath.Join(filepath.Dir(path), name)); err != nil && !errors.Is(err, unix.EPERM) {
			return err
		}
	}
	if err := deleteSubvolume(path); err != nil {
		return err
	}
	above := filepath.Dir(filepath.Dir(path))
	if err := at(above, dropGroups); err != nil {
		return fmt.Errorf("delete the quota groups of what was deleted: %w", err)
	}
	return shelf.Prune(filepath.Dir(path))
}
