package memory

import (
	"runtime/debug"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// leastPercent and mostPercent bound GOGC. At the former the collector takes up to a third of the daemon's time.
	leastPercent, mostPercent = 25, 200
	// lightLoad and heavyLoad are the shares of a core between which GOGC rises from the one to the other.
	lightLoad, heavyLoad = 0.5, 0.7
	// credit is the processor time that load may take before it counts: enough for a start, or for becoming the leader.
	// Most of what stays for good is allocated then.
	credit = 4 * time.Second
)

// pacer keeps GOGC low unless the daemon is under lasting load, on a slow machine as on a fast one. Headroom costs more
// than itself: what outlives some work is scattered over all of it, and a page with one live object cannot be given back.
type pacer struct {
	percent int           // 0: not set yet
	loaded  time.Duration // processor time of the cycles above lightLoad, since work was last over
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
	p.percent = leastPercent
	load := used.Seconds() / elapsed.Seconds()
	if load <= lightLoad {
		return
	}
	if p.loaded += used; p.loaded > credit {
		p.percent += int((mostPercent - leastPercent) * min((load-lightLoad)/(heavyLoad-lightLoad), 1))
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
