package btrfs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/shelf"
)

const (
	files  = shelf.Files // a subvolume
	half   = shelf.Half
	doomed = shelf.Doomed
)

// Create implements volume.Store.
func (s *Store) Create(ctx context.Context, name string, size int64) error {
	dir, err := s.At(name)
	if err != nil {
		return err
	}
	if size <= 0 {
		s.switching.Lock() // or a share would note the size that it had
		err = create(dir, 0)
		s.switching.Unlock()
	} else if err = s.withQuotas(ctx, func() error { return create(dir, size) }); err == nil {
		_, err = s.chooseLaziness()
	}
	if err != nil {
		return fmt.Errorf("create volume %s: %w", name, err)
	}
	return nil
}

func create(dir string, size int64) error {
	path := filepath.Join(dir, files)
	switch info, err := subvolume(path); {
	case err == nil:
		return at(dir, func(f *os.File) error {
			if has, err := sizeOf(f, info.id); err != nil || has == size { // a new pod gets no new share
				return err
			}
			return limit(f, info.id, size)
		})
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	// It appears with its mode and its size, or not at all.
	if err := deleteSubvolume(path + half); err != nil {
		return err
	}
	if err := makeSubvolume(path + half); err != nil {
		return err
	}
	if err := os.Chmod(path+half, 0o777); err != nil {
		return err
	}
	return appear(path, size)
}

// appear gives a volume the files that are half made, in the place of those that it has.
func appear(path string, size int64) error {
	info, err := subvolume(path + half)
	if err != nil {
		return err
	}
	return at(filepath.Dir(path), func(dir *os.File) error {
		if err := limit(dir, info.id, size); err != nil {
			return fmt.Errorf("limit its size: %w", err)
		}
		err := unix.Renameat2(int(dir.Fd()), files+half, int(dir.Fd()), files, unix.RENAME_EXCHANGE)
		if errors.Is(err, unix.ENOENT) {
			err = unix.Renameat(int(dir.Fd()), files+half, int(dir.Fd()), files)
		}
		if err != nil {
			return err
		}
		if err := unix.Syncfs(int(dir.Fd())); err != nil {
			return err
		}
		return deleteSubvolume(path + half)
	})
}

// Path implements volume.Store.
func (s *Store) Path(name string) (string, error) {
	path, err := s.Shelf.Path(name)
	if errors.Is(err, volume.ErrMissing) {
		if is, _, err := onBtrfs(s.top); err != nil || !is {
			unmounted := fmt.Errorf("volume %s: the pool is not mounted at %s any more: restart the daemon", name, s.top)
			return "", errors.Join(unmounted, err)
		}
	}
	return path, err
}

// Remove implements volume.Store.
func (s *Store) Remove(ctx context.Context, name string) error {
	s.refused.Delete(name)
	s.lastCount.Delete(name)
	s.meter.forget(name)
	s.wear.forget(name)
	s.staging.take(filepath.Join(s.top, name), "") // it goes with the rest
	path, missing := s.Latest(name)
	last, unknown := subvolume(path)
	if err := shelf.Remove(s.Shelf, name, deleteVolume); err != nil || missing != nil || unknown != nil || !s.scarce() {
		return err
	}
	return s.free(ctx, last.id)
}

// deleteVolume deletes the directory of a volume, which may be gone.
func deleteVolume(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		err = errors.Join(err, deleteSubvolume(filepath.Join(dir, e.Name())))
	}
	if err != nil {
		return err
	}
	return os.Remove(dir)
}

// clean takes away what was half done, and the limits of snapshots.
func (s *Store) clean() error {
	volumes, err := os.ReadDir(s.top)
	if err != nil {
		return err
	}
	var errs []error
	for _, v := range volumes {
		dir := filepath.Join(s.top, v.Name())
		switch {
		case !v.IsDir(): // somebody has put it there
		case strings.HasSuffix(v.Name(), doomed):
			errs = append(errs, deleteVolume(dir))
		case volume.ValidName(v.Name()) == nil:
			errs = append(errs, cleanVolume(dir))
		}
	}
	return errors.Join(append(errs, at(s.top, dropGroups))...)
}

// Clean deletes all volumes and snapshots of a Config's Dir that is on btrfs itself: some of them are read-only, so
// that nobody else can delete their files. Nobody may use them. A pool in an image goes with its file.
func Clean(dir string) error {
	top := Inside(dir)
	there, _, err := onBtrfs(top)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !there {
		return nil
	}
	if err != nil {
		return err
	}
	volumes, err := os.ReadDir(top)
	for _, v := range volumes {
		if v.IsDir() {
			err = errors.Join(err, deleteVolume(filepath.Join(top, v.Name())))
		}
	}
	return errors.Join(err, at(top, dropGroups))
}

func cleanVolume(dir string) error {
	parts, err := os.ReadDir(dir)
	for _, part := range parts {
		path := filepath.Join(dir, part.Name())
		if strings.HasSuffix(part.Name(), half) {
			err = errors.Join(err, deleteSubvolume(path))
		} else if _, other := volume.ParseSnapshot(part.Name()); other == nil {
			err = errors.Join(err, unlimit(path)) // earlier versions have left it the size that its volume had
		}
	}
	return errors.Join(err, shelf.Prune(dir))
}
