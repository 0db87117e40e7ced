package shelf

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/rundigitalplatform/rookery/internal/durable"
	"github.com/rundigitalplatform/rookery/volume"
)

// withdrawn ends the name of a directory that has left the store, so that its files can be moved to a live folder. It may
// have only a part of them. No volume has such a name, and no version deletes it by itself.
const withdrawn = ".withdrawn"

// WithdrawnFiles is where the files of a volume are after [Withdraw].
func (s Shelf) WithdrawnFiles(name string) string {
	return filepath.Join(string(s), name+withdrawn, Files)
}

// Withdrawn names the volumes that were withdrawn, and are not removed yet.
func (s Shelf) Withdrawn() (names []string, err error) {
	entries, err := os.ReadDir(string(s))
	if err != nil {
		return nil, fmt.Errorf("list volumes: %w", err)
	}
	for _, e := range entries {
		if name, is := strings.CutSuffix(e.Name(), withdrawn); is && volume.ValidName(name) == nil {
			names = append(names, name)
		}
	}
	return names, nil
}

// Withdraw takes a volume that has files out of the store, with its snapshots, in one step.
func Withdraw(s Shelf, name string) error {
	files, err := s.Path(name)
	if err != nil {
		return err
	}
	if err := os.Rename(filepath.Dir(files), filepath.Dir(files)+withdrawn); err != nil {
		return err
	}
	return durable.SyncDir(string(s))
}

// Isolate makes a withdrawal durable, and then has remove delete all that there is of the volume but its files.
func Isolate(s Shelf, name string, remove func(path string) error) error {
	dir := filepath.Dir(s.WithdrawnFiles(name))
	entries, err := os.ReadDir(dir)
	if err := errors.Join(err, durable.SyncDir(string(s))); err != nil {
		return err
	}
	for _, e := range entries {
		if e.Name() != Files {
			err = errors.Join(err, remove(filepath.Join(dir, e.Name())))
		}
	}
	return err
}

// RemoveWithdrawn has removeAll delete what is left of a withdrawn volume, if anything is.
func RemoveWithdrawn(s Shelf, name string, removeAll func(dir string) error) error {
	dir, err := s.At(name)
	if err != nil {
		return err
	}
	if err := removeAll(dir + withdrawn); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove what is left of volume %s: %w", name, err)
	}
	return durable.SyncDir(string(s))
}
