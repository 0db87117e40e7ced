package tuning

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestRests(t *testing.T) {
	for _, tt := range []struct {
		percent       time.Duration // of a core
		resting, want bool
	}{{1, false, true}, {1, true, true}, {5, false, false}, {5, true, true}, {20, true, false}, {200, false, false}} {
		if have := rests(tt.resting, time.Second*tt.percent/100, time.Second); have != tt.want {
			t.Errorf("resting %t, then %d %% of a core: rests %t", tt.resting, tt.percent, have)
		}
	}
}

func TestTimersMayBeLate(t *testing.T) {
	if err := slacken(); errors.Is(err, unix.ENOTSUP) {
		t.Skip("a program that was built with cgo cannot set it")
	} else if err != nil {
		t.Fatal(err)
	}
	if have, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); err != nil || time.Duration(have) != slack {
		t.Errorf("the timer slack is %s (%v), want %s", time.Duration(have), err, slack)
	}
}

func TestProcessorsFollowTheLoad(t *testing.T) {
	t.Setenv("GOMAXPROCS", "")
	runtime.SetDefaultGOMAXPROCS()
	all := runtime.GOMAXPROCS(0)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- govern(ctx) }()
	// work spins for a millisecond after each pause.
	work := func(pause time.Duration, what string, done func() bool) {
		for began := time.Now(); !done(); time.Sleep(pause) {
			for spun := time.Now(); time.Since(spun) < time.Millisecond; {
			}
			if time.Since(began) > time.Minute {
				t.Fatalf("%s, it has %d of %d processors", what, runtime.GOMAXPROCS(0), all)
			}
		}
	}
	work(100*time.Millisecond, "at rest", func() bool { return runtime.GOMAXPROCS(0) == 1 })
	work(0, "at work", func() bool { return runtime.GOMAXPROCS(0) == all })
	cancel()
	work(0, "told to end", func() bool { return len(ended) > 0 })
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
