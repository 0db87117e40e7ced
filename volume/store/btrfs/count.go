package btrfs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"time"
)

// To keep count of what is in each volume, the kernel follows every extent of a snapshot that is deleted, and writers
// wait meanwhile. A large pool is therefore lazy if that wait would take seconds: the
// kernel loses count at the first deletion, and counts again only now and then. Sizes are held against the last count.

const (
	// countEvery is for how long sizes may not hold until that is noticed.
	countEvery = 20 * time.Second
	// countShare of the time at most goes into counting, which reads what there is of metadata: one in so many.
	countShare = 20
	// countsAhead of that share are made where sizes have to hold: a count may be lost again just after its end.
	countsAhead = 2
	// countPatience ends the wait for a count that is cancelled again and again.
	countPatience = 10 * time.Minute
	// largePool is bytes of metadata: about 25,000 files.
	largePool = 16 << 20
	// A lazy pool is counted when its data has grown or shrunk by one part in lazyDrift, or after lazyFor.
	lazyDrift = 20
	lazyFor   = 24 * time.Hour
	// sizedFor takes the place of lazyFor where there are sizes: one volume may grow by what another shrinks.
	sizedFor = time.Hour
)

// tally is how much data a pool had at a time.
type tally struct {
	bytes int64
	at    time.Time
}

// outdated is whether what was counted then tells too little about now.
func (then tally) outdated(now tally) bool {
	return distance(then.bytes, now.bytes) > then.bytes/lazyDrift || now.at.Sub(then.at) >= lazyFor
}

// crossed is whether a volume may have become full since then, or have room again, if the nearest one was margin bytes
// from its size.
func (then tally) crossed(now tally, margin int64) bool {
	return distance(then.bytes, now.bytes) > margin || now.at.Sub(then.at) >= sizedFor
}

func distance(a, b int64) int64 { return max(a-b, b-a) }

// allowance keeps counting to its share of the time.
type allowance struct {
	paidAt time.Time     // when the counts so far are within it
	pause  time.Duration // that the longest of the unpaid ones asks for
}

func (a *allowance) charge(now time.Time, took time.Duration) {
	if a.paidAt.Before(now) {
		*a = allowance{paidAt: now}
	}
	a.paidAt, a.pause = a.paidAt.Add(countShare*took), max(a.pause, countShare*took)
}

// allows is whether to count now, if so many counts may still be unpaid.
func (a *allowance) allows(now time.Time, unpaid int) bool {
	return a.paidAt.Sub(now) <= time.Duration(unpaid)*a.pause
}

// watchCount has the kernel count again when it has lost count, until ctx ends. That can happen in any pool when a
// snapshot is deleted (Linux 6.18). From then on volumes could have more than their size, and full ones would stay full.
func (s *Store) watchCount(ctx context.Context, every time.Duration) {
	for failed := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(every):
		}
		err := s.keepCount(ctx)
		if err != nil && !failed && ctx.Err() == nil {
			s.log.Error("the sizes of volumes may not hold", "err", err)
		}
		failed = err != nil
	}
}

// keepCount counts if that is due.
func (s *Store) keepCount(ctx context.Context) error {
	if err := s.dropQuotas(); err != nil {
		return err
	}
	lazy, err := s.chooseLaziness()
	if err != nil || !lazy {
		if s.allowance.allows(time.Now(), countsAhead) {
			err = errors.Join(err, s.count(ctx))
		}
		return err
	}
	data, unread := readCounter(s.gauge.data.used)
	margin, sized, unknown := s.margin()
	if err := errors.Join(unread, unknown); err != nil {
		return err
	}
	now := tally{data, time.Now()}
	if s.counted.outdated(now) && s.allowance.allows(now.at, 0) ||
		sized && s.counted.crossed(now, margin) && s.allowance.allows(now.at, countsAhead) {
		if err = s.count(ctx); err == nil {
			s.counted = now
		}
	}
	return err
}

// margin is how near a volume was to its size at the last count, below it or above. sized: some volume has one.
func (s *Store) margin() (bytes int64, sized bool, err error) {
	bytes = math.MaxInt64
	err = at(s.top, func(f *os.File) error {
		sizes, unknown := limits(f)
		counts, uncounted := groups(f)
		for id, size := range sizes {
			bytes, sized = min(bytes, distance(size, counts[id])), true
		}
		return errors.Join(unknown, uncounted)
	})
	return bytes, sized, err
}

// Uncounted is whether volumes have sizes that do not hold, because the kernel has lost count or is counting.
func (s *Store) Uncounted() (is bool, err error) {
	if sized, err := s.hasSizes(); !sized {
		return false, err
	}
	err = at(s.top, func(f *os.File) (err error) {
		if is, err = counting(f); err == nil && !is {
			is, err = lostCount(f)
		}
		return err
	})
	return is, err
}

func (s *Store) hasSizes() (has bool, err error) {
	err = at(s.top, func(f *os.File) error {
		sizes, err := limits(f)
		has = err == nil && len(sizes) > 0
		return err
	})
	return has, err
}

// count returns when the kernel knows what is in each volume. A snapshot that was deleted just before may cancel a
// count, which then begins again.
func (s *Store) count(ctx context.Context) error {
	began := time.Now()
	for waited := false; ; waited = true {
		var lost bool
		if err := at(s.top, func(f *os.File) (err error) { lost, err = recount(f); return err }); err != nil {
			return fmt.Errorf("count what is in the volumes: %w", err)
		}
		took := time.Since(began).Round(time.Millisecond)
		if !lost {
			if waited {
				s.allowance.charge(time.Now(), took)
				s.log.Info("btrfs has counted again what is in the volumes", "took", took)
			}
			return nil
		}
		if took > countPatience {
			s.allowance.charge(time.Now(), took)
			return fmt.Errorf("btrfs has not counted what is in the volumes within %v", countPatience)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// isLarge is false where the file system is not ours alone.
func (s *Store) isLarge() (bool, error) {
	if s.gauge == nil {
		return false, nil
	}
	metadata, err := readCounter(s.gauge.metadata.used)
	return err == nil && metadata >= s.large, err
}

// inLongCount is whether the kernel is counting a large pool.
func (s *Store) inLongCount() (busy bool, err error) {
	if large, err := s.isLarge(); !large {
		return false, err
	}
	err = at(s.top, func(f *os.File) (err error) { busy, err = counting(f); return err })
	return busy, err
}

// threshold is the file with the height of a shared subtree from which the kernel would rather lose count than follow
// it. It lasts as long as the mount, and is missing without quota groups and before Linux 6.1.
func (s *Store) threshold() string {
	return filepath.Join(s.sysfs, "qgroups", "drop_subtree_threshold")
}

const (
	lazyThreshold  = "0\n"
	usualThreshold = "3\n" // the default of newer kernels
)

func (s *Store) canBeLazy() bool {
	_, err := os.Stat(s.threshold())
	return s.image && !errors.Is(err, fs.ErrNotExist)
}

func (s *Store) lazy() (bool, error) {
	height, err := os.ReadFile(s.threshold())
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return s.image && string(height) == lazyThreshold, err
}

// chooseLaziness makes a pool lazy, or has the kernel begin to count it again. Call it after a size was set.
func (s *Store) chooseLaziness() (lazy bool, err error) {
	s.laziness.Lock()
	defer s.laziness.Unlock()
	if !s.canBeLazy() {
		return false, nil
	}
	was, unread := s.lazy()
	large, unmeasured := s.isLarge()
	if err = errors.Join(unread, unmeasured); large && err == nil {
		lazy, err = s.wouldStall()
	}
	switch {
	case err != nil || lazy == was:
		return was, err
	case lazy:
		return true, os.WriteFile(s.threshold(), []byte(lazyThreshold), 0)
	}
	return false, errors.Join(os.WriteFile(s.threshold(), []byte(usualThreshold), 0), at(s.top, rescan))
}
