package btrfs

import (
	"errors"
	"os"

	"github.com/rundigitalplatform/rookery/volume/beneath"
	"github.com/rundigitalplatform/rookery/volume/shelf"
)

// Used implements volume.Meter. It is what the quota group said at the last commit, so it counts whole extents and
// metadata as the limit does. Nested subvolumes are added, because they count once the volume has moved. In a
// lazy pool that is of the last count, so a volume of few files is measured by looking at them.
func (s *Store) Used(name string) (bytes int64, err error) {
	return shelf.Used(s.Shelf, name, func(path string) (int64, error) {
		counted, err := s.countOf(name, path)
		if lazy, unknown := s.lazy(); err != nil || !lazy {
			return counted, errors.Join(err, unknown)
		}
		seen, err := beneath.AllocatedByFew(path, fewFiles)
		if errors.Is(err, beneath.ErrMany) {
			return max(counted, seen), nil
		}
		return seen, err
	})
}

// countOf is the last figure while the kernel counts, because that begins at 0.
func (s *Store) countOf(name, path string) (int64, error) {
	bytes, err := referenced(path)
	busy, unknown := s.inLongCount()
	if err != nil || unknown != nil {
		return 0, errors.Join(err, unknown)
	}
	if last, known := s.lastCount.Load(name); known && busy {
		return last.(int64), nil
	}
	s.lastCount.Store(name, bytes)
	return bytes, nil
}

// fewFiles are looked at within milliseconds.
const fewFiles = 1000

// referenced is how many bytes a subvolume and those in it refer to.
func referenced(path string) (bytes int64, err error) {
	info, err := subvolume(path)
	if err != nil {
		return 0, err
	}
	err = at(path, func(f *os.File) error {
		counts, err := groups(f)
		if err != nil {
			return err
		}
		for next := []uint64{info.id}; len(next) > 0; {
			inside, err := subvolumesIn(f, next[0])
			if err != nil {
				return err
			}
			bytes, next = bytes+counts[next[0]], append(next[1:], inside...)
		}
		return nil
	})
	return bytes, err
}
