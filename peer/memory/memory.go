// Package memory gives the daemon's memory back to a small machine: what a burst took, and
// the pages of the program that nobody needs at rest.
package memory

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// interval and worth: a burst's memory is given back within half a
	// minute, and a collection, some 40 ms, is not done for less than 6 MB.
	interval = 30 * time.Second
	worth    = 6 << 20
	// startPercent is GOGC during the first interval: what stays is then not scattered among what was only needed for it.
	startPercent = 40
	// calm is less allocated in an interval than any burst does: 4 MB a second.
	calm = 4 << 20 * uint64(interval/time.Second)
)

// Tune bounds what a burst may take, unless the user has said otherwise.
func Tune() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(startPercent)
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		followLimit(struct{}{})
	}
}

// Tidy gives memory back to the system when a burst is over: the runtime
// alone keeps it for the next one, which on a small board may be next month.
func Tidy(ctx context.Context) error {
	samples := []metrics.Sample{
		{Name: "/gc/heap/allocs:bytes"},
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
	}
	var before uint64
	burst := true // in the interval before
	starting := os.Getenv("GOGC") == ""
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if starting {
			debug.SetGCPercent(100)
			starting = false
		}
		metrics.Read(samples)
		allocs, live, objects, free := samples[0].Value.Uint64(), samples[1].Value.Uint64(), samples[2].Value.Uint64(), samples[3].Value.Uint64()
		busy := allocs-before > calm
		before = allocs
		if garbage := objects - min(live, objects); !busy && garbage+free > worth {
			if burst {
				runtime.GC() // pools let go of their buffers at the second one
			}
			debug.FreeOSMemory()
		}
		if burst = busy; busy {
			continue
		}
		if err := ForgetProgram(); err != nil {
			return err
		}
	}
}

// ForgetProgram gives up the pages of the program's own code and constants, of which
// a start or a burst touches far more than a peer at rest: 80 MB against 40. They stay
// in the page cache as long as nobody else wants the memory, and are mapped again when
// they are touched.
func ForgetProgram() error {
	self, err := os.Readlink("/proc/self/exe")
	if err != nil {
		return fmt.Errorf("find this program: %w", err)
	}
	return forget(func(path string) bool { return path == self })
}

// ForgetFiles gives up the pages of all files that this process has mapped to read, such as a log. Failures are told by
// who calls [Bound].
func ForgetFiles() { _ = forget(filepath.IsAbs) }

// forget gives up the pages of files that this process has mapped to read.
func forget(which func(path string) bool) error {
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return fmt.Errorf("find this program's pages: %w", err)
	}
	for line := range strings.Lines(string(maps)) {
		// 00400000-02a54000 r-xp 00000000 fe:00 9978153    /usr/local/bin/rookery
		fields := strings.Fields(line)
		if len(fields) < 6 || !strings.HasPrefix(fields[1], "r-") || !which(fields[5]) {
			continue // what can be written exists only here
		}
		var from, to uintptr
		if _, err := fmt.Sscanf(fields[0], "%x-%x", &from, &to); err != nil {
			return fmt.Errorf("read /proc/self/maps: %q: %w", line, err)
		}
		if err := giveUp(from, to, strings.HasSuffix(fields[1], "s")); err != nil {
			return fmt.Errorf("give up the pages of %s: %w", fields[5], err)
		}
	}
	return nil
}

// giveUp drops the pages of a mapping. One that is shared is the log's, which moves when it grows. Other memory may be in its
// place by now, which MADV_DONTNEED would clear; MADV_PAGEOUT (Linux 5.4) loses nothing.
func giveUp(from, to uintptr, shared bool) error {
	errno := unix.EINVAL
	if shared {
		_, _, errno = unix.Syscall(unix.SYS_MADVISE, from, to-from, unix.MADV_PAGEOUT)
	}
	if errno == unix.EINVAL {
		_, _, errno = unix.Syscall(unix.SYS_MADVISE, from, to-from, unix.MADV_DONTNEED)
	}
	if errno != 0 && errno != unix.ENOMEM { // which says that it is gone
		return errno
	}
	return nil
}
