package btrfs

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/rundigitalplatform/rookery/volume/store/shelf"
)

// Withdraw takes a volume that has files out of the store in one step. The files are then at
// [shelf.Shelf.WithdrawnFiles], and the volume is missing. Nobody may use it meanwhile.
func (s *Store) Withdraw(name string) error {
	s.refused.Delete(name)
	s.lastCount.Delete(name)
	s.meter.forget(name)
	s.wear.forget(name)
	s.staging.take(filepath.Join(s.top, name), "") // it goes with the snapshots
	return errors.Join(shelf.Withdraw(s.Shelf, name), s.Sync())
}

// Isolate makes a withdrawal durable, and deletes the volume's snapshots and its limit. Files may be deleted from it
// afterwards. Idempotent.
func (s *Store) Isolate(name string) error {
	s.setLean(true)
	if err := s.Sync(); err != nil {
		return err
	}
	if err := shelf.Isolate(s.Shelf, name, deleteSubvolume); err != nil {
		return err
	}
	return unlimit(s.WithdrawnFiles(name))
}

// RemoveWithdrawn deletes what is left of a withdrawn volume. Idempotent.
func (s *Store) RemoveWithdrawn(name string) error {
	s.setLean(false)
	if err := shelf.RemoveWithdrawn(s.Shelf, name, deleteVolume); err != nil {
		return err
	}
	return at(s.top, func(top *os.File) error { return errors.Join(dropGroups(top), ioctl(top, ioSync, new(int))) })
}

func (s *Store) setLean(is bool) {
	if s.elastic != nil {
		s.elastic.lean.Store(is)
	}
}
