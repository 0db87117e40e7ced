package btrfs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

const (
	// looseChunks is how many chunks of free room [Store.Reclaim] leaves in an image, unless the disk needs them. It can
	// count on closing all but stuckChunks, into which both copies of a chunk of metadata have to fit.
	looseChunks, stuckChunks = 3, 2
	// mostForGap is how many chunks are emptied in vain before the next deletions are awaited.
	mostForGap = 16
	// cleanerPatience bounds the wait for deleted subvolumes: the kernel keeps one for as long as a program has it open.
	cleanerPatience = 30 * time.Second
	// resizePatience is for the watcher's resize, which takes a commit.
	resizePatience = time.Minute
)

// Slack is how many more unused bytes than now the pool may have after a [Store.Reclaim] on a full disk; it may be
// negative. It is an error for a pool that never shrinks.
func (s *Store) Slack() (bytes int64, err error) {
	if !s.image {
		return 0, nil
	} else if s.elastic == nil {
		return 0, errors.New("a pool cannot shrink before Linux 6.0")
	}
	err = s.elastic.atTop(func(top *os.File) error {
		c, err := chunksOf(top)
		free, unread := s.gauge.room()
		reserved, unknown := allocatedTo(s.elastic.image)
		unused := free.data - (free.size - reserved)
		bytes = layout{end: c.end}.guard() + stuckChunks*dataChunk(c.end) + 2*growUnit - unused
		return errors.Join(err, unread, unknown)
	})
	return bytes, err
}

// Reclaim gives the room of all that was deleted to the disk now, and not when it has been unused for a while. It writes
// about as much as it frees.
func (s *Store) Reclaim(ctx context.Context) error {
	err := at(s.top, func(top *os.File) error { return awaitCleaner(ctx, top) })
	if err == nil && s.elastic != nil {
		err = s.elastic.compact(ctx)
	}
	if err != nil {
		return fmt.Errorf("give the room of the pool %s back: %w", s.top, err)
	}
	return nil
}

// awaitCleaner commits, and returns when the kernel has freed the subvolumes that were deleted before.
func awaitCleaner(ctx context.Context, top *os.File) error {
	awaited, err := deletedSubvolumes(top)
	for until := time.Now().Add(cleanerPatience); err == nil; {
		if err := ioctl(top, ioSync, new(int)); err != nil || len(awaited) == 0 || time.Now().After(until) { // which wakes it
			return err
		}
		if !backoff.Sleep(ctx, 500*time.Millisecond) {
			return ctx.Err()
		}
		var left []uint64
		left, err = deletedSubvolumes(top)
		awaited = slices.DeleteFunc(awaited, func(id uint64) bool { return !slices.Contains(left, id) })
	}
	return err
}

func deletedSubvolumes(top *os.File) (ids []uint64, err error) {
	const orphans = ^uint64(4) // BTRFS_ORPHAN_OBJECTID
	err = search(top, rootTree, orphans, orphanItem, func(id uint64, _ []byte) { ids = append(ids, id) })
	return ids, err
}

// compact moves the last chunks into the gaps, and has the watcher cut the image. It runs beside the watcher.
func (e *elastic) compact(ctx context.Context) error {
	e.relocating.Lock()
	defer e.relocating.Unlock()
	e.compacting.Store(true)
	defer e.compacting.Store(false)
	err := e.atTop(func(top *os.File) (err error) {
		for gained := true; gained && err == nil; {
			gained, err = e.shorten(ctx, top)
		}
		return err
	})
	if err != nil {
		return err
	}
	answer := make(chan error, 1)
	select {
	case e.cuts <- answer:
		return <-answer
	case <-e.unwatched:
		return errors.New("it is closed")
	}
}

// shorten moves the last chunk if the image is loose, and tells whether the chunks then end earlier.
func (e *elastic) shorten(ctx context.Context, top *os.File) (gained bool, _ error) {
	free, unread := e.gauge.room()
	was, err := chunksOf(top)
	host, unknown := hostRoom(e.dir, 1)
	gaps, loose := free.data-(free.size-was.end), looseChunks*dataChunk(was.end)
	if host < loose { // the next batches may not get so far
		loose = dataChunk(was.end) + 2*growUnit
	}
	if err := errors.Join(unread, unknown, err); err != nil || gaps < max(loose, e.futile+growUnit) {
		return false, err
	}
	if gained, err = moveLast(ctx, top, was); !gained && err == nil {
		gained, err = e.splitLast(ctx, top, was.end)
	}
	if !gained && err == nil {
		gained, err = e.makeGap(ctx, top, was.end)
	}
	if e.futile = 0; !gained && err == nil {
		e.futile = gaps
	}
	return gained, err
}

// splitLast moves the last chunks in pieces, and tells whether they then end before end. A move that has found no
// holes has left its data in a new chunk behind that.
func (e *elastic) splitLast(ctx context.Context, top *os.File, end int64) (gained bool, _ error) {
	for {
		c, err := chunksOf(top)
		if err != nil || c.end < end {
			return err == nil, err
		}
		if err := e.store.split(ctx, top, c.last); err != nil {
			return false, err
		}
		if gained, err := moveLast(ctx, top, c); !gained || err != nil {
			return false, err
		}
	}
}

// makeGap empties chunks until the last one has found a place before end. Metadata needs a whole gap, and so do the
// large extents of other volumes.
func (e *elastic) makeGap(ctx context.Context, top *os.File, end int64) (gained bool, _ error) {
	addresses, err := emptiest(top, mostForGap)
	if err != nil {
		return false, err
	}
	for _, address := range addresses {
		if err := e.store.split(ctx, top, address); err != nil {
			return false, err
		}
		if err := relocateIfRoom(ctx, top, address); err != nil {
			return false, err
		}
		if gained, err := closeGaps(ctx, top, end); gained || err != nil {
			return gained, err
		}
	}
	return false, nil
}

// closeGaps moves the last chunks into whole gaps, and tells whether they then end before end.
func closeGaps(ctx context.Context, top *os.File, end int64) (gained bool, _ error) {
	for {
		c, err := chunksOf(top)
		if err != nil || c.end < end || c.bytes+dataChunk(c.end) > end {
			return c.end < end, err
		}
		if gained, err := moveLast(ctx, top, c); !gained || err != nil {
			return false, err
		}
	}
}

// moveLast relocates the last of c, and tells whether the chunks then end earlier.
func moveLast(ctx context.Context, top *os.File, c chunks) (gained bool, _ error) {
	if err := relocateIfRoom(ctx, top, c.last); err != nil {
		return false, err
	}
	now, err := chunksOf(top)
	return now.end < c.end, err
}

// relocateIfRoom is [relocate], but leaves a chunk for which the pool has no other place. It waits for a resize.
func relocateIfRoom(ctx context.Context, top *os.File, address uint64) error {
	err := relocate(ctx, top, address)
	for until := time.Now().Add(resizePatience); errors.Is(err, errBusy) && time.Now().Before(until); {
		if !backoff.Sleep(ctx, 50*time.Millisecond) {
			break
		}
		err = relocate(ctx, top, address)
	}
	if errors.Is(err, unix.ENOSPC) {
		return ctx.Err()
	}
	return errors.Join(err, ctx.Err())
}

// cut leaves the image the least reservation that is safe.
func (e *elastic) cut() error {
	free, err := e.gauge.room()
	if err := errors.Join(err, e.readChunks()); err != nil {
		return err
	}
	l := layout{e.chunks.end, e.reserved, free.size}
	if least := l.end + l.guard(); least < l.reserved {
		return e.change(l, layout{l.end, least, min(l.size, least)})
	}
	return nil
}
