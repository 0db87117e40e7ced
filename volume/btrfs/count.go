package btrfs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// To keep count of what is in each volume, the kernel follows every extent of a snapshot that is deleted, and writers
// wait meanwhile. A large pool in which no size has to hold is therefore lazy: the kernel loses count at the first
// deletion, and counts again only now and then, for [Store.Used].

const (
	// countEvery is for how long sizes may not hold until that is noticed.
	countEvery = time.Minute
	// countShare of the time at most goes into counting, which reads what there is of metadata: one in so many.
	countShare = 20
	// largePool is bytes of metadata: about 25,000 files.
	largePool = 16 << 20
	// A lazy pool is counted when its data has grown or shrunk by one part in lazyDrift, or after lazyFor.
	lazyDrift = 20
	lazyFor   = 24 * time.Hour
)

// tally is how much data a pool had at a time.
type tally struct {
	bytes int64
	at    time.Time
}

// outdated is whether what was counted then tells too little about now.
func (then tally) outdated(now tally) bool {
	return max(now.bytes-then.bytes, then.bytes-now.bytes) > then.bytes/lazyDrift || now.at.Sub(then.at) >= lazyFor
}

// watchCount has the kernel count again when it has lost count, until ctx ends. That can happen in any pool when a
// snapshot is deleted (Linux 6.18). From then on volumes could have more than their size, and full ones would stay full.
func (s *Store) watchCount(ctx context.Context) {
	for wait, failed := countEvery, false; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
		began := time.Now()
		err := s.keepCount(ctx)
		if err != nil && !failed && ctx.Err() == nil {
			s.log.Error("the sizes of volumes may not hold", "err", err)
		}
		failed = err != nil
		wait = max(countEvery, countShare*time.Since(began))
	}
}

// keepCount counts if that is due, and then makes the pool lazy if it may be.
func (s *Store) keepCount(ctx context.Context) error {
	if s.gauge == nil { // the file system is not ours alone
		return s.count(ctx)
	}
	data, err := readCounter(s.gauge.data.used)
	if err != nil {
		return err
	}
	now := tally{data, time.Now()}
	if lazy, err := s.lazy(); err != nil || lazy && !s.counted.outdated(now) {
		return err
	}
	if err := s.count(ctx); err != nil {
		return err
	}
	s.counted = now
	if metadata, err := readCounter(s.gauge.metadata.used); err != nil || metadata < s.large {
		return err
	}
	return s.beginLazy()
}

// count returns when the kernel knows what is in each volume.
func (s *Store) count(ctx context.Context) error {
	var lost bool
	began := time.Now()
	err := s.endLazy()
	if err == nil {
		err = at(s.top, func(f *os.File) (err error) { lost, err = recount(f); return err })
	}
	for busy := true; err == nil; {
		if err = at(s.top, func(f *os.File) (err error) { busy, err = counting(f); return err }); !busy {
			break
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	}
	if err != nil {
		return fmt.Errorf("count what is in the volumes: %w", err)
	}
	if lost {
		s.log.Info("btrfs has counted again what is in the volumes", "took", time.Since(began).Round(time.Millisecond))
	}
	return nil
}

// threshold is the file with the height of a shared subtree from which the kernel would rather lose count than follow
// it. It lasts as long as the mount, and is missing before Linux 6.1.
func (s *Store) threshold() string {
	return filepath.Join(s.sysfs, "qgroups", "drop_subtree_threshold")
}

const (
	lazyThreshold  = "0\n"
	usualThreshold = "3\n" // the default of newer kernels
)

func (s *Store) lazy() (bool, error) {
	height, err := os.ReadFile(s.threshold())
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return s.image && string(height) == lazyThreshold, err
}

// beginLazy does nothing if a volume has a size.
func (s *Store) beginLazy() error {
	s.laziness.Lock()
	defer s.laziness.Unlock()
	if _, err := os.Stat(s.threshold()); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return at(s.top, func(f *os.File) error {
		if sizes, err := limits(f); err != nil || len(sizes) > 0 {
			return err
		}
		return os.WriteFile(s.threshold(), []byte(lazyThreshold), 0)
	})
}

// endLazy has the kernel of a lazy pool begin to count again, and keep count. Call it after a size was set.
func (s *Store) endLazy() error {
	s.laziness.Lock()
	defer s.laziness.Unlock()
	if lazy, err := s.lazy(); err != nil || !lazy {
		return err
	}
	if err := os.WriteFile(s.threshold(), []byte(usualThreshold), 0); err != nil {
		return err
	}
	return at(s.top, rescan)
}
