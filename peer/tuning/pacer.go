package tuning

import (
	"runtime/debug"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// leastPercent and mostPercent are the values of GOGC. At the former the collector takes up to a third of the daemon's time.
	leastPercent, mostPercent = 25, 200
	// heavyLoad is the share of a core above which the collector's time is worth more than memory.
	heavyLoad = 0.6
	// credit is the processor time that load may take before it counts: enough for a start, or for becoming the leader.
	// Most of what stays for good is allocated then.
	credit = 4 * time.Second
)

// pacer keeps GOGC low unless the daemon is under lasting load, on a slow machine as on a fast one. Headroom costs more
// than itself: what outlives some work is scattered over all of it, and a page with one live object cannot be given back.
type pacer struct {
	percent int           // 0: not set yet
	loaded  time.Duration // processor time under heavy load, less that of light load; up to twice the credit
	last    times         // as of the last collection
}

// adjust is called after each collection.
func (p *pacer) adjust() {
	now, was := readTimes(), p.percent
	if now.forced != p.last.forced { // it was Tidy's: work is over
		p.percent, p.loaded = leastPercent, 0
	} else {
		p.charge(now.cpu-p.last.cpu, max(now.wall.Sub(p.last.wall), time.Millisecond))
	}
	if p.last = now; p.percent != was {
		debug.SetGCPercent(p.percent)
	}
}

// charge sets the percent after a cycle in which the process has used so much processor time.
func (p *pacer) charge(used, elapsed time.Duration) {
	heavy := used.Seconds() > heavyLoad*elapsed.Seconds()
	switch {
	case heavy:
		p.loaded = min(p.loaded+used, 2*credit)
	case p.percent == leastPercent: // a cycle with headroom is long, and may be a burst with the pause after it
		p.loaded = max(p.loaded-used, 0) // so the peaks of light work never add up
	}
	if p.percent = leastPercent; heavy && p.loaded > credit {
		p.percent = mostPercent
	}
}

// times are counters of this process.
type times struct {
	wall   time.Time
	cpu    time.Duration // by the kernel: the runtime also counts while a thread waits for a processor
	forced uint64        // collections that were asked for
}

func readTimes() times {
	var cpu unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &cpu) // every Linux has this clock
	return times{time.Now(), time.Duration(cpu.Nano()), read("/gc/cycles/forced:gc-cycles")}
}
