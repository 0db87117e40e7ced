package journal

import (
	"fmt"
	"slices"
	"syscall"
)

// Space reports free space in bytes. A store that only replays needs none of it.
type Space struct {
	Journal func(dir string) (int64, error)  // on the disk with a directory of journals; it fails if that disk is missing
	Volume  func(name string) (int64, error) // in the pool with the replica of a volume
}

const (
	// checkEvery is after how much [ReplayCost] a session checks the free space again.
	checkEvery = 8 << 20
	// leastRoom is the free space that each session leaves on each disk, in bytes.
	leastRoom = 8 * checkEvery
)

// ReplayCost estimates the bytes that the replay of a frame takes in a pool: its data, and a block of metadata for a change.
func ReplayCost(f Frame) int64 {
	const block = 4096
	if f.Kind() != KindChange {
		return int64(len(f))
	}
	return int64(len(f)) + block
}

// Admits returns why the store takes no journal of some volumes into a directory now, or nil. A mirror counts as in sync, so it
// must be able to take over: its pools need the space to replay all that the store has.
//
// A long journal has to leave up to twice as much free as a short one. So the volumes that fill a disk give way first.
func (s *Store) Admits(dir string, volumes []string) error {
	all, own := s.cost(volumes)
	margin := leastRoom + min(own, leastRoom)
	if room, err := s.space.Journal(dir); err != nil {
		return err
	} else if room < margin {
		return fmt.Errorf("the disk with %s has no room for the journal: %w", dir, syscall.ENOSPC)
	}
	for _, name := range volumes {
		if room, err := s.space.Volume(name); err != nil {
			return err
		} else if room < all+margin {
			return fmt.Errorf("the pool with volume %s lacks %d MiB to replay the journal: %w",
				name, (all+margin-room)>>20+1, syscall.ENOSPC)
		}
	}
	return nil
}

// cost returns the [ReplayCost] of all segments, and of those that have one of some volumes.
func (s *Store) cost(volumes []string) (all, own int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, seg := range s.segments {
		bytes := seg.cost.Load()
		if all += bytes; slices.ContainsFunc(volumes, func(name string) bool { return seg.Heads[name].Snapshot != "" }) {
			own += bytes
		}
	}
	return all, own
}
