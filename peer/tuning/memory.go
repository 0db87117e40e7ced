// Package tuning sets up the Go runtime for a small machine. [Collector] gives the heap only as much headroom as the
// load needs, [Tidy] returns memory to the kernel after a burst, and [Scheduler] makes an idle daemon cheap.
package tuning

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	// interval is how often the load is judged.
	interval = 30 * time.Second
	// burst is less allocated in an interval than any burst does: 4 MB a second.
	burst = 4 << 20 * uint64(interval/time.Second)
	// still is more than heartbeats, probes and leases allocate in an interval.
	still = 15 << 20
	// afterglow is how many still intervals it takes until what is kept for a while after work has gone, above all the
	// store's watch history.
	afterglow = 5
)

// Tidy gives memory back to the kernel when work is over: the runtime alone takes minutes to notice, and keeps some for
// the next burst, which on a small board may be next month. It returns nil when ctx ends.
func Tidy(ctx context.Context) error {
	var t tidier
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if t.due(read("/gc/heap/allocs:bytes")) {
			runtime.GC() // a sync.Pool lets go of its buffers at the second one
			debug.FreeOSMemory()
		}
	}
}

// read is the sum of some of the runtime's metrics.
func read(names ...string) (sum uint64) {
	for _, name := range names {
		sample := []metrics.Sample{{Name: name}}
		metrics.Read(sample)
		sum += sample[0].Value.Uint64()
	}
	return sum
}

// tidier remembers the intervals before.
type tidier struct {
	allocated uint64 // ever
	bursting  bool   // in the last one
	quiet     int    // how many in a row were still
}

// due is called after each interval with what was ever allocated, and tells whether to give memory back now.
func (t *tidier) due(allocated uint64) bool {
	last, wasBursting := allocated-t.allocated, t.bursting
	t.allocated, t.bursting = allocated, last > burst
	if last > still {
		t.quiet = 0
		return wasBursting && !t.bursting // a large cluster is never still
	}
	t.quiet++
	return t.quiet == 1 || t.quiet == afterglow
}
