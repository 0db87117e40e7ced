package btrfs

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/store/shelf"
)

// Used implements volume.Meter. It is what the quota group said at the last commit, so it counts whole extents and
// metadata as the limit does. Nested subvolumes are added, because they count once the volume has moved. In a
// lazy pool that is of the last count, so a volume of few files is measured by looking at them. Without quota
// groups it is what the [meter] says, which is later for a volume of many files.
func (s *Store) Used(name string) (bytes int64, err error) {
	return shelf.Used(s.Shelf, name, func(path string) (int64, error) {
		if on, err := Limits(s.top); err != nil {
			return 0, err
		} else if !on && s.image {
			return s.measure(name, path)
		}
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

func (s *Store) measure(name, path string) (int64, error) {
	trees, err := treesOf(path)
	pool, unread := readCounter(s.gauge.data.used)
	if err := errors.Join(err, unread); err != nil {
		return 0, err
	}
	bytes, err := s.meter.used(name, trees, pool)
	if err == nil {
		s.lastCount.Store(name, bytes)
	}
	return bytes, err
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
	trees, err := treesOf(path)
	if err != nil {
		return 0, err
	}
	err = at(path, func(f *os.File) error {
		counts, err := groups(f)
		for _, t := range trees {
			bytes += counts[t.id]
		}
		return err
	})
	return bytes, err
}

// treesOf are those of a subvolume and of all in it.
func treesOf(path string) (all []tree, err error) {
	info, err := subvolume(path)
	if err != nil {
		return nil, err
	}
	err = at(path, func(f *os.File) error {
		for next := []uint64{info.id}; len(next) > 0; {
			t, unread := treeOf(f, next[0])
			inside, err := subvolumesIn(f, next[0])
			if err := errors.Join(unread, err); err != nil {
				return err
			}
			all, next = append(all, t), append(next[1:], inside...)
		}
		return nil
	})
	return all, err
}

// Replaced estimates how many bytes of a snapshot the volume's files no longer have, and how many they still share with
// it. It reads the metadata of both.
func (s *Store) Replaced(ctx context.Context, name, id string) (replaced, shared int64, err error) {
	path, err := s.Find(name, id)
	if err != nil {
		return 0, 0, err
	}
	then, unknown := subvolume(path)
	now, err := subvolume(filepath.Join(filepath.Dir(path), files))
	if err := errors.Join(unknown, err); err != nil {
		return 0, 0, err
	}
	var all int64
	err = at(s.top, func(f *os.File) error {
		return errors.Join(
			eachExtent(ctx, f, then.id, 0, func(_ uint64, bytes int64) { all += bytes }),
			eachExtent(ctx, f, now.id, 0, func(written uint64, bytes int64) {
				if written <= then.made {
					shared += bytes
				}
			}))
	})
	return max(all-shared, 0), shared, err
}

// Added is how many bytes of a snapshot were written since an earlier one of its volume. It reads only the metadata
// that has changed. A reflink may count as written.
func (s *Store) Added(ctx context.Context, name, id, base string) (int64, error) {
	path, err := s.Find(name, id)
	if err != nil {
		return 0, err
	}
	return newData(ctx, filepath.Dir(path), id, base)
}
