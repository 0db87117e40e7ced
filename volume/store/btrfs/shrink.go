package btrfs

import (
	"context"
	"errors"
	"os"
	"time"
)

const (
	// shrinkAfter times [countEvery], unused room is given back. The kernel deletes empty chunks meanwhile.
	shrinkAfter = 3
	// Data is moved when one part in looseShare of the image is free before its end. Less is soon filled again by a
	// service that deletes its oldest files, which would then be written twice.
	looseShare = 20
)

// shrinker moves the data at the end of an image into its gaps, and says when to cut the end off.
type shrinker struct {
	patience time.Duration // for how long room stays unused
	since    time.Time     // when there was last nothing to give back
	active   bool          // it has begun to move chunks
	moved    int64         // where the last chunk ended before the last move
	futile   int64         // the gaps when a move gained nothing
	job      job
}

// look begins the next move, if one is due. gaps is the free room before the end of the last chunk.
func (s *shrinker) look(ctx context.Context, e *elastic, now time.Time, l layout, gaps, spare int64) (cut bool) {
	if s.job.running() {
		return false
	}
	if s.moved != 0 { // l may be from before that move ended, and the size gets its turn to change
		if e.readChunks() != nil || e.chunks.end >= s.moved {
			s.futile = gaps + e.chunks.end - l.end
		}
		s.moved = 0
		return false
	}
	s.futile = min(s.futile, gaps)
	loose := gaps-s.futile >= l.guard() && (s.active || gaps >= l.end/looseShare)
	if !loose && !l.oversized(spare) {
		s.since, s.active = now, false
	}
	if now.Sub(s.since) <= s.patience {
		return false
	}
	if !loose || l.reserved-l.end >= 4*l.ahead(spare) {
		return true
	}
	s.active, s.moved = true, l.end
	last := e.chunks.last
	s.job.start(func() {
		if err := e.move(ctx, last); errors.Is(err, errBusy) {
			s.moved = 0 // a resize was first, which says nothing of the gaps
		} else if err != nil && ctx.Err() == nil {
			e.log.Warn("the room of deleted data stays in the pool of volumes", "image", e.image, "err", err)
		}
	})
	return false
}

// move relocates a chunk, unless the kernel would follow each of its extents for quotas while writers wait.
func (e *elastic) move(ctx context.Context, chunk uint64) error {
	e.relocating.Lock()
	defer e.relocating.Unlock()
	return e.atTop(func(top *os.File) error {
		counts, unknown := hasQuotas(top)
		large, err := e.store.isLarge()
		if err := errors.Join(unknown, err); err != nil {
			return err
		}
		if counts && large {
			return errors.New("it is large and has volumes with size limits, so moving its data would stall writers")
		}
		return relocate(ctx, top, chunk)
	})
}
