package btrfs

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

const (
	// A pool is hurried when it was written one part in reclaimShare of its free room, and at least reclaimLeast bytes,
	// beside which the commit that it takes is no wear.
	reclaimShare = 8
	reclaimLeast = 8 << 20
	// scarceRoom is the free room below which deleted files are freed at once. Restore points go at the same mark.
	scarceRoom = 1 << 30
	// freeFor bounds the wait for the kernel to free a deleted snapshot, and compareFor the look at what that held.
	freeFor, compareFor = 5 * time.Second, 250 * time.Millisecond
)

// reclaim has the kernel free the room of deleted snapshots now, if writers may soon need it. By itself it begins only
// every 30 s, also while they get ENOSPC, and so holds what they have replaced in three rounds.
func (s *Store) reclaim() error {
	if !s.image {
		return nil
	}
	written, unread := s.written()
	free, err := Room(s.dir, s.reserve)
	if err := errors.Join(unread, err); err != nil || written-s.reclaimed.Load() < max(free/reclaimShare, reclaimLeast) {
		return err
	}
	s.reclaimed.Store(written)
	return at(s.top, func(f *os.File) error { return ioctl(f, ioSync, new(int)) })
}

// scarce tells whether writers may be waiting for the room of what is deleted.
func (s *Store) scarce() bool {
	free, err := Room(s.dir, s.reserve)
	return err == nil && free < scarceRoom
}

// holdsDeletedFiles tells whether a snapshot is known to be much larger than the volume's files are now. Data that was
// overwritten does not count: [Store.reclaim] sees to that, with fewer commits.
func (s *Store) holdsDeletedFiles(ctx context.Context, path string) bool {
	ctx, cancel := context.WithTimeout(ctx, compareFor)
	defer cancel()
	var bytes [2]int64
	for i, path := range []string{filepath.Join(filepath.Dir(path), files), path} {
		err := at(path, func(f *os.File) error {
			return eachExtent(ctx, f, ownTree, 0, func(_ uint64, n int64) { bytes[i] += n })
		})
		if err != nil {
			return false
		}
	}
	return bytes[1]-bytes[0] >= reclaimLeast
}

// free has the kernel free the room of a deleted subvolume, and commits that. By itself it takes up to 30 s for each
// of the two.
func (s *Store) free(ctx context.Context, id uint64) error {
	ctx, cancel := context.WithTimeout(ctx, freeFor)
	defer cancel()
	return at(s.top, func(f *os.File) error {
		err := ioctl(f, ioSync, new(int))
		for size := int64(1); err == nil && size > 0 && backoff.Sleep(ctx, 20*time.Millisecond); {
			size, err = treeSize(f, id)
		}
		return errors.Join(err, s.Sync())
	})
}
