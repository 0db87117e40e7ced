package journal

import (
	"fmt"
	"syscall"
)

// Space reports free space in bytes. A store that only replays needs none of it.
type Space struct {
	Journal func() (int64, error)            // on the disk with the journal
	Volume  func(name string) (int64, error) // in the pool with the replica of a volume
}

const (
	// checkEvery is after how much [replayCost] a session checks the free space again.
	checkEvery = 8 << 20
	// leastRoom is the free space that a session leaves on each disk, in bytes.
	leastRoom = 8 * checkEvery
)

// replayCost estimates the bytes that the replay of a frame takes in a pool: its data, and a block of metadata for a change.
func replayCost(f Frame) int64 {
	const block = 4096
	if f.Kind() != KindChange {
		return int64(len(f))
	}
	return int64(len(f)) + block
}

// Admits returns why the store takes no journal of some volumes now, or nil. A mirror counts as in sync, so it must be able to
// take over: its pools need the space to replay all that the store has.
func (s *Store) Admits(volumes []string) error {
	if room, err := s.space.Journal(); err != nil {
		return err
	} else if room < leastRoom {
		return fmt.Errorf("the disk with %s has no room for the journal: %w", s.dir, syscall.ENOSPC)
	}
	need := leastRoom + s.cost()
	for _, name := range volumes {
		if room, err := s.space.Volume(name); err != nil {
			return err
		} else if room < need {
			return fmt.Errorf("the pool with volume %s lacks %d MiB to replay the journal: %w",
				name, (need-room)>>20+1, syscall.ENOSPC)
		}
	}
	return nil
}

// cost is the [replayCost] of all segments.
func (s *Store) cost() (bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, seg := range s.segments {
		bytes += seg.cost.Load()
	}
	return bytes
}
