package btrfs

import (
	"context"
	"errors"
	"math"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// longestImage is what ext4 allows. Nothing is offered beyond it.
const longestImage = 16<<40 - growUnit

// guard is room for the next chunk of data, and both copies of the next one of metadata.
func (l layout) guard() int64 { return dataChunk(l.end) + 2*smallChunk }

// ahead is how much is reserved behind the last chunk, on a disk with so much to spare.
func (l layout) ahead(spare int64) int64 { return max(defaultStep(spare), l.guard()+smallChunk) }

// oversized is whether enough of the reservation is unused to give some back.
func (l layout) oversized(spare int64) bool { return l.reserved-l.end >= l.ahead(spare)+2*smallChunk }

// next is the layout to have on a disk with so much to spare, when held bytes are not offered to writers. With cut, the
// reservation may shrink. A negative spare always shrinks it, as far as the chunks allow.
func (l layout) next(spare, held int64, cut bool) layout {
	if spare < 0 {
		l.reserved, spare = max((l.reserved+spare)/growUnit*growUnit, l.end), 0
	}
	ahead, most := l.ahead(spare), l.reserved+spare/growUnit*growUnit
	if l.reserved-l.end < max(ahead/2, l.guard()) || cut && l.oversized(spare) {
		l.reserved = max(min(l.end+ahead/growUnit*growUnit, most), l.end)
	}
	// Each change is a commit, so the size follows the disk loosely, from below.
	slack := max(most-l.reserved, 0) / 24
	if slack > 0 {
		slack = (slack/growUnit + 1) * growUnit
	}
	if most = min(most, max(longestImage, l.reserved)) - held; l.size > most || l.size < most-2*slack {
		l.size = max(most-slack, l.end)
	}
	return l
}

// elastic keeps a pool's file system as large as the host's disk allows, and its reservation a little larger than its
// chunks. docs/design/room.md says why. Only the pool's watcher uses it, but for [elastic.compact].
type elastic struct {
	*pool
	store    *Store
	chunks   chunks
	told     layout // for which the kernel has its sizes of chunks
	shrinker shrinker
	sharer   sharer
	standby  standby

	relocating sync.Mutex  // the kernel runs one balance at a time
	futile     int64       // the gaps that the last compaction could not close; relocating guards it
	lean       atomic.Bool // withdrawn files are being moved to the disk, so no more is reserved than is safe
	compacting atomic.Bool // see [elastic.compact]
}

// fit does what the pool needs now. It returns how much data can be written before that is needed again.
func (e *elastic) fit(ctx context.Context, free room, spare int64) (int64, error) {
	if free.chunks != e.chunks.bytes || e.shrinker.active {
		if err := e.readChunks(); err != nil {
			return math.MaxInt64, err
		}
	}
	l, now := layout{e.chunks.end, e.reserved, free.size}, time.Now()
	if l.end > l.reserved { // a writer was faster, and spare lacks what it has written there
		if err := e.change(l, layout{l.end, l.end, l.size}); err != nil {
			return math.MaxInt64, err
		}
		return 0, nil
	}
	beyond := l.reserved + spare - l.size
	held := e.sharer.look(ctx, e.store, now, free.data+beyond, free.capacity+beyond)
	if free.metadata < growUnit && l.size-free.chunks < growUnit || l.end+held > l.reserved+spare {
		held = 0
	}
	cut := e.shrinker.look(ctx, e, now, l, free.data-(l.size-l.end), spare)
	next, unguarded := l.next(spare, held, cut), e.standby.ensure()
	if e.lean.Load() {
		next.reserved = min(next.reserved, max(l.reserved, l.end+l.guard()))
	}
	if unguarded != nil {
		next.size = min(next.size, next.reserved)
	}
	err := e.change(l, next)
	if errors.Is(err, errBusy) && (e.shrinker.active || e.compacting.Load()) {
		err = nil
	} else if err == nil && next != e.told {
		e.told, err = next, setChunkSizes(e.store.sysfs, next)
	}
	if err != nil || e.sharer.low && held == 0 && next.size <= next.reserved {
		return math.MaxInt64, errors.Join(unguarded, err) // nothing more can be done for writers
	}
	return free.data + min(next.reserved, next.size) - l.size, unguarded
}

func (e *elastic) readChunks() error {
	return e.atTop(func(top *os.File) (err error) { e.chunks, err = chunksOf(top); return err })
}

// settle leaves the file system no more than is reserved, for the time in which nobody watches the disk.
func (e *elastic) settle() error {
	defer e.standby.dismiss()
	e.shrinker.job.wait()
	free, err := e.gauge.room()
	if err = errors.Join(err, e.readChunks()); err == nil {
		size := max(e.reserved, e.chunks.end)
		err = e.change(layout{e.chunks.end, e.reserved, free.size}, layout{e.chunks.end, size, size})
	}
	e.sharer.job.wait()
	return err
}

// job is work for which the watcher must not wait. It runs once at a time.
type job struct{ done chan struct{} }

func (j *job) start(do func()) {
	done := make(chan struct{})
	j.done = done
	go func() {
		defer close(done)
		do()
	}()
}

func (j *job) running() bool {
	select {
	case <-j.done:
		return false
	default:
		return j.done != nil
	}
}

func (j *job) wait() {
	if j.done != nil {
		<-j.done
	}
}
