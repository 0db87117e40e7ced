// Package directory keeps volumes as plain directories: as fast as the disk, without snapshots.
// Sizes hold where the file system has quotas: for projects (ext4 and XFS), or for subvolumes (btrfs).
package directory

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/rundigitalplatform/rookery/internal/durable"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/btrfs"
)

// Store is a [volume.Store] of directories.
type Store struct{ dir string }

// New returns a store below dir, which need not exist yet.
func New(dir string) *Store { return &Store{dir: dir} }

const (
	// data is the directory in a volume's own that pods get: what they do to it
	// (its owner, its mode) leaves the one above alone.
	data = "data"
	// doomed ends the name of a volume that is being removed: what is half gone is no volume.
	doomed = ".removed"
)

// Create implements volume.Store.
func (s *Store) Create(_ context.Context, name string, size int64) error {
	at, err := s.at(name)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(at, 0o700); err != nil {
		return fmt.Errorf("create volume %s: %w", name, err)
	}
	if err := limit(at, size); err != nil {
		return fmt.Errorf("limit volume %s: %w", name, err)
	}
	subvolumes, err := btrfs.Limits(at)
	if err != nil {
		return fmt.Errorf("limit volume %s: %w", name, err)
	}
	if _, err := os.Stat(filepath.Join(at, data)); err == nil {
		if subvolumes {
			err = btrfs.LimitDirectory(filepath.Join(at, data), size)
		}
		return err
	}
	// It appears with its mode and its limit, or not at all.
	made, err := os.MkdirTemp(at, "new-")
	if err == nil && subvolumes {
		err = errors.Join(os.Remove(made), btrfs.MakeDirectory(made), btrfs.LimitDirectory(made, size))
	}
	if err != nil {
		return fmt.Errorf("create volume %s: %w", name, err)
	}
	err = errors.Join(os.Chmod(made, 0o777), durable.Rename(made, filepath.Join(at, data)), durable.SyncDir(s.dir))
	if err != nil {
		return fmt.Errorf("create volume %s: %w", name, err)
	}
	return nil
}

// Enforces tells whether a new volume below a directory gets no larger than its size.
func Enforces(dir string) (bool, error) {
	if yes, err := hasProjects(dir); err != nil || yes {
		return yes, err
	}
	return btrfs.Limits(dir)
}

// Path implements volume.Store.
func (s *Store) Path(name string) (string, error) {
	at, err := s.at(name)
	if err != nil {
		return "", err
	}
	path := filepath.Join(at, data)
	switch info, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("volume %s: %w (%s)", name, volume.ErrMissing, path)
	case err != nil:
		return "", fmt.Errorf("volume %s: %w", name, err)
	case !info.IsDir():
		return "", fmt.Errorf("volume %s: %s is not a directory", name, path)
	}
	return path, nil
}

// Remove implements volume.Store.
func (s *Store) Remove(_ context.Context, name string) error {
	at, err := s.at(name)
	if err != nil {
		return err
	}
	if err := unlimit(at); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove volume %s: %w", name, err)
	}
	if err := os.Rename(at, at+doomed); err != nil && !errors.Is(err, fs.ErrNotExist) {
		// A removal that was cut off has left the other name.
		if err := errors.Join(os.RemoveAll(at+doomed), os.Rename(at, at+doomed)); err != nil {
			return fmt.Errorf("remove volume %s: %w", name, err)
		}
	}
	if err := os.RemoveAll(at + doomed); err != nil {
		return fmt.Errorf("remove volume %s: %w", name, err)
	}
	return nil
}

// List implements volume.Store.
func (s *Store) List() (names []string, err error) {
	entries, err := os.ReadDir(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list volumes: %w", err)
	}
	for _, e := range entries {
		if _, err := os.Stat(filepath.Join(s.dir, e.Name(), data)); err == nil && !strings.HasSuffix(e.Name(), doomed) {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

func (s *Store) at(name string) (string, error) {
	if err := volume.ValidName(name); err != nil {
		return "", err
	}
	return filepath.Join(s.dir, name), nil
}
