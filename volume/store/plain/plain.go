// Package plain keeps replicated volumes in plain directories, for machines without btrfs.
//
// # Snapshots
//
// A snapshot is a copy of the directory. Files that have not changed since the one before are hard links to its files. Files
// that have are copied: at once where the file system lets two files share blocks (XFS), else block by block. All that can be
// done while pods write is done then; for the rest their processes stand still ([Config.Freeze]), for [frozen] at most.
//
// # What it costs
//
// A snapshot looks at every file, and what is sent is found by comparing files that have changed with what they were, but for
// blocks that they share. So there is one every [Store.Every], not every few seconds. Where blocks are not shared, a volume takes two to three times its
// size. Sizes of volumes are not enforced.
//
// What it sends and receives is what package btrfs does, so machines of both kinds have copies for each other.
package plain

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/shelf"
)

// Config is where the volumes are.
type Config struct {
	Dir string // is made if it is missing
	// Freeze has all processes of pods stand still that use a volume, until thaw is called. any: there are some. The
	// error of thaw may be that others have begun to use it meanwhile.
	Freeze func(ctx context.Context, name string) (thaw func() error, any bool, err error)
}

// Store is a [volume.GroupSnapshotter] and a [volume.Meter].
type Store struct {
	shelf.Shelf
	cfg Config

	mu     sync.Mutex
	spared map[string]time.Time // volumes whose pods are not frozen until then
}

var (
	_ volume.GroupSnapshotter = (*Store)(nil)
	_ volume.Meter            = (*Store)(nil)
)

const top = "plain"

// Used tells whether there has ever been a store in a directory.
func Used(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, top))
	return err == nil
}

// Open finds the volumes in a directory again, or begins with none. What was half done is taken away.
func Open(cfg Config) (*Store, error) {
	s := &Store{Shelf: shelf.Shelf(filepath.Join(cfg.Dir, top)), cfg: cfg, spared: map[string]time.Time{}}
	err := os.MkdirAll(string(s.Shelf), 0o700)
	if err == nil {
		err = s.clean()
	}
	if err != nil {
		return nil, fmt.Errorf("open the directory of volumes: %w", err)
	}
	return s, nil
}

// Every is how often volumes are to be copied while pods use them.
func (s *Store) Every() time.Duration { return 5 * time.Minute }

func (s *Store) clean() error {
	volumes, err := os.ReadDir(string(s.Shelf))
	for _, v := range volumes {
		if !v.IsDir() { // somebody has put it there
			continue
		}
		dir := filepath.Join(string(s.Shelf), v.Name())
		if strings.HasSuffix(v.Name(), shelf.Doomed) {
			err = errors.Join(err, os.RemoveAll(dir))
			continue
		}
		things, err2 := os.ReadDir(dir)
		err = errors.Join(err, err2)
		for _, thing := range things {
			if strings.HasSuffix(thing.Name(), shelf.Half) {
				err = errors.Join(err, os.RemoveAll(filepath.Join(dir, thing.Name())))
			}
		}
		err = errors.Join(err, shelf.Prune(dir))
	}
	return err
}

// Create implements volume.Store.
func (s *Store) Create(_ context.Context, name string, _ int64) error {
	dir, err := s.At(name)
	if err != nil {
		return err
	}
	path := filepath.Join(dir, shelf.Files)
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	err = errors.Join(os.RemoveAll(path+shelf.Half), os.MkdirAll(path+shelf.Half, 0o700))
	if err == nil {
		err = os.Chmod(path+shelf.Half, 0o777)
	}
	if err == nil {
		err = appear(path)
	}
	if err != nil {
		return fmt.Errorf("create volume %s: %w", name, err)
	}
	return nil
}

// appear gives what is half made its name, once it is on the disk.
func appear(path string) error {
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := unix.Syncfs(int(dir.Fd())); err != nil {
		return err
	}
	if err := os.Rename(path+shelf.Half, path); err != nil {
		return err
	}
	return dir.Sync()
}

// Remove implements volume.Store.
func (s *Store) Remove(_ context.Context, name string) error {
	return shelf.Remove(s.Shelf, name, os.RemoveAll)
}
