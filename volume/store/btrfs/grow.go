package btrfs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"time"
)

// room is how many bytes can still be written to a pool.
type room struct {
	data, metadata int64
	// log is what fsyncs may use until the next commit, and pinned what they have used since the last.
	log, pinned int64
	// size is that of the file system, chunks what they take of it, and capacity the data that it can hold in all.
	size, chunks, capacity int64
}

// mustCommit is whether btrfs is in danger. Every fsync pins about 20 KiB until the next commit, which
// comes after 30 s. In a pool that was full once, btrfs may not take more room for that, although there
// is some again (Linux 6.18). Then the commit fails, and btrfs makes itself read-only, for all volumes.
func mustCommit(free room) bool { return free.pinned > free.log }

// commit begins one, and does not wait for it.
func commit(top *os.File) error { return ioctl(top, ioStartCommit, new(uint64)) }

// growUnit is what sizes are multiples of.
const growUnit = 16 << 20

// leastStep is the smallest default of [Config.Step].
const leastStep = 1 << 30

// defaultStep is a share of what the disk has to spare: a large disk is a fast one, and wants more ahead.
func defaultStep(spare int64) int64 { return min(max(spare/16, leastStep), 8<<30) }

var errDiskFull = errors.New("the pool is nearly full, and the disk has no room for a larger one: delete files or snapshots")

// growth is by how many bytes the image should grow now; 0: not at all. host is what its disk has to
// spare.
func growth(host int64, free room, step int64) (int64, error) {
	step = cmp.Or(step, defaultStep(host))
	if free.data >= step/3 && free.metadata >= step/16 {
		return 0, nil
	}
	if host < step/2 { // many small steps would leave nothing to anybody
		return 0, errDiskFull
	}
	return min(step, host) / growUnit * growUnit, nil
}

// pause is how long a pool can be left alone: nobody uses up half of it meanwhile, with 1 GiB/s of data
// and 3000 fsyncs a second.
func pause(free room) time.Duration {
	seconds := min(float64(free.data)/(2<<30), float64(free.log)/(2*3000*20<<10))
	return min(max(time.Duration(seconds*float64(time.Second)), 50*time.Millisecond), longPause)
}

// longPause is the longest. It costs nothing, and soon enough finds that the disk has room again.
const longPause = 5 * time.Second

// watch gives the image the size that it needs, until ctx ends. It calls looked after each time, with its error.
func (p *pool) watch(ctx context.Context, looked func(error)) {
	for failed := false; ctx.Err() == nil; {
		wait, err := p.look(ctx)
		if looked(err); err != nil && !failed {
			p.log.Error("the pool of volumes cannot change its size", "image", p.image, "err", err)
		}
		failed = err != nil
		select {
		case <-ctx.Done():
		case <-time.After(wait):
		case answer := <-p.cuts:
			answer <- p.elastic.cut()
		}
	}
	if p.elastic != nil {
		if err := p.elastic.settle(); err != nil {
			p.log.Warn("the pool of volumes stays larger than what is reserved for it", "image", p.image, "err", err)
		}
	}
}

// look resizes the image if that is needed, and says when to look again.
func (p *pool) look(ctx context.Context) (time.Duration, error) {
	free, err := p.gauge.room()
	if err != nil {
		return longPause, err
	}
	if mustCommit(free) {
		if err := at(p.top, commit); err != nil {
			return longPause, fmt.Errorf("commit: %w", err)
		}
	}
	trimmed := p.keepWhole()
	host, err := p.spare()
	if err != nil {
		return longPause, err
	}
	if p.elastic != nil {
		free.data, err = p.elastic.fit(ctx, free, host)
		return pause(free), errors.Join(trimmed, err)
	}
	more, err := growth(max(host, 0), free, p.step)
	if more > 0 {
		err = p.change(layout{size: free.size}, layout{reserved: free.size + more, size: free.size + more})
	}
	if err != nil {
		free.data = math.MaxInt64 // nothing can be done about it soon, but commits are still needed
	}
	return pause(free), errors.Join(trimmed, err)
}
