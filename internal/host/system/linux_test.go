package system

import (
	"context"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
)

// The clock is set by a nanosecond.
func TestClockSet(t *testing.T) {
	privileged.Require(t)
	ctx, cancel := context.WithCancel(t.Context())
	told, ended := make(chan struct{}, 100), make(chan error, 1)
	go func() { ended <- Linux{}.WatchClock(ctx, func() { told <- struct{}{} }) }()
	late := time.After(time.Minute)
	for n := 0; n < 2; {
		if _, err := unix.ClockAdjtime(unix.CLOCK_REALTIME, &unix.Timex{Modes: unix.ADJ_SETOFFSET | unix.ADJ_NANO, Time: unix.Timeval{Usec: 1}}); err != nil {
			t.Fatalf("set the clock: %v", err)
		}
		select {
		case <-told:
			n++
		case <-time.After(100 * time.Millisecond): // it was not waited for yet
		case <-late:
			t.Fatalf("it was told %d times", n)
		case err := <-ended:
			t.Fatalf("ended: %v", err)
		}
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
