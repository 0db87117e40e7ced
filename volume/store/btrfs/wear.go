package btrfs

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/internal/host/blockstat"
)

const (
	// commitBytes is about the least that a commit writes: a dozen blocks of metadata, twice, and the superblocks.
	commitBytes = 112 << 10
	// wearAfter is how long a pool has to be open before its writes say anything of a day.
	wearAfter = 5 * time.Minute
	// weighFor bounds the search for a snapshot's new data. What is found by then outweighs ordinary rounds.
	weighFor = 100 * time.Millisecond
)

// wear divides what a pool is written among its volumes. The kernel counts only by device, so each volume is charged a
// commit for each of its snapshots, and a share of the rest by the new data in these.
type wear struct {
	since  time.Time
	before int64 // what the pool had been written then

	mu       sync.Mutex
	byVolume map[string]activity // "": all that were removed
}

// activity is the sum of a volume's snapshots.
type activity struct{ commits, data int64 }

func (a activity) plus(b activity) activity { return activity{a.commits + b.commits, a.data + b.data} }

func (w *wear) add(name string, data int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.byVolume[name] = w.byVolume[name].plus(activity{1, max(data, loopBlock)})
}

// forget keeps a volume's share from falling to the others.
func (w *wear) forget(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	gone := w.byVolume[name]
	delete(w.byVolume, name)
	w.byVolume[""] = w.byVolume[""].plus(gone)
}

// daily divides the bytes that were written in some time. Of 0, which is unknown, it takes the least that they can be.
func (w *wear) daily(written int64, in time.Duration) map[string]int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	var sum activity
	for _, a := range w.byVolume {
		sum = sum.plus(a)
	}
	if written == 0 {
		written = sum.commits*commitBytes + sum.data
	}
	fixed, all := min(written, sum.commits*commitBytes), map[string]int64{}
	share := func(of, part, whole int64) float64 { return float64(of) * float64(part) / float64(whole) }
	for name, a := range w.byVolume {
		if name != "" {
			all[name] = int64((share(fixed, a.commits, sum.commits) + share(written-fixed, a.data, sum.data)) * 24 / in.Hours())
		}
	}
	return all
}

// WrittenDaily estimates how many bytes a day each volume or copy has written to the disk since [Open]. It leaves out
// those that have not changed, and all in the first minutes. It touches no disk.
func (s *Store) WrittenDaily() (map[string]int64, error) {
	written, err := s.written()
	if in := time.Since(s.wear.since); err == nil && in >= wearAfter {
		return s.wear.daily(written-s.wear.before, in), nil
	}
	return nil, err
}

// written is how many bytes the loop device of a pool has got; 0 for a file system that has more than volumes.
func (s *Store) written() (int64, error) {
	devices, _ := filepath.Glob(filepath.Join(s.sysfs, "devices", "*")) // the pattern is valid
	if !s.image || len(devices) == 0 {
		return 0, nil
	}
	return blockstat.Written(devices[0])
}

// charge notes a snapshot in a volume's directory. base is the one before it; "": none.
func (s *Store) charge(ctx context.Context, dir, id, base string) {
	ctx, cancel := context.WithTimeout(ctx, weighFor)
	defer cancel()
	data, err := newData(ctx, dir, id, base)
	if err != nil && !errors.Is(err, ctx.Err()) {
		s.log.Debug("it is not known how much data a snapshot adds", "snapshot", filepath.Join(dir, id), "err", err)
	}
	s.wear.add(filepath.Base(dir), data)
}

// newData is how many bytes of a snapshot were written after its base. Only metadata that has changed since is read.
func newData(ctx context.Context, dir, id, base string) (bytes int64, err error) {
	var before subvolInfo
	if base != "" {
		if before, err = subvolume(filepath.Join(dir, base)); err != nil {
			return 0, err
		}
	}
	err = at(filepath.Join(dir, id), func(f *os.File) error {
		return eachExtentUpTo(ctx, f, ownTree, before.made+1, regularExtent, func(written uint64, n int64) {
			if written > before.made {
				bytes += n
			}
		})
	})
	return bytes, err
}
