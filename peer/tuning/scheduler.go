package tuning

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Scheduler changes how this whole process is scheduled. An idle daemon wakes some twenty-five times a second, and
// by default Go wakes further threads each time, which is a third of its cost.
// It does not block. What fails costs only processor time, and is logged.
func Scheduler(ctx context.Context, log *slog.Logger) {
	report := func(err error) {
		if err != nil {
			log.Warn("at rest this peer takes more processor time than it has to", "err", err)
		}
	}
	report(slacken())
	go func() { report(govern(ctx)) }()
}

// slack is how late the kernel may wake a thread. With the usual 50 µs, Go wakes twice for most timers, because it
// waits in whole milliseconds, and its monitor thread looks every 70 µs while anything runs.
const slack = time.Millisecond

// slacken sets the timer slack of all threads of this process. Programs that it starts inherit it. It fails in a
// program that was built with cgo.
func slacken() error {
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(slack), 0); errno != 0 {
		return fmt.Errorf("set the timer slack: %w", errno)
	}
	return nil
}

// govern has this process run on one processor while it has little to do, and on all of them otherwise. It returns at once
// if the user has set GOMAXPROCS. Else it notices the end of ctx only when the process works, so do not wait for it.
func govern(ctx context.Context) error {
	if os.Getenv("GOMAXPROCS") != "" {
		return nil
	}
	defer runtime.SetDefaultGOMAXPROCS()
	for resting := false; ctx.Err() == nil; {
		began, used := time.Now(), processorTime()
		if err := awaitWork(quantum); err != nil {
			return err
		}
		was := resting
		// In an overloaded process this goroutine gets to run late, when far more than a quantum is used.
		switch resting = rests(was, processorTime()-used, time.Since(began)); {
		case resting == was:
		case resting:
			runtime.GOMAXPROCS(1)
		default:
			runtime.SetDefaultGOMAXPROCS()
		}
	}
	return nil
}

// quantum is the processor time after which the load is judged. A burst has all processors after two of them.
const quantum = 25 * time.Millisecond

// rests says whether a process is at rest that took so long to use so much: below 3 % of a core it begins to, and
// above 10 % it ceases to.
func rests(resting bool, used, took time.Duration) bool {
	load := used.Seconds() / took.Seconds()
	return load < 0.03 || resting && load <= 0.10
}

// processorTime is what this process has used since its start.
func processorTime() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &t) // every Linux has this clock
	return time.Duration(t.Nano())
}

// awaitWork blocks a thread until this process has used d more of processor time.
func awaitWork(d time.Duration) error {
	for left := unix.NsecToTimespec(d.Nanoseconds()); ; {
		err := unix.ClockNanosleep(unix.CLOCK_PROCESS_CPUTIME_ID, 0, &left, &left)
		if err == nil {
			return nil
		}
		if !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("wait for processor time to pass: %w", err)
		}
	}
}
