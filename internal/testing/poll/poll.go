// Package poll is how tests wait: they check a condition again and again until a deadline, instead of sleeping. The
// condition is checked at least once, in the caller's goroutine, and never after it has held. The package imports only
// the standard library, so the tests of every room can use it.
package poll

import (
	"context"
	"fmt"
	"time"
)

// T is what this package needs of a testing.TB.
type T interface {
	Helper()
	Fatalf(format string, args ...any)
}

// Until fails the test unless ok becomes true in time. what describes the condition.
func Until(t T, within time.Duration, what string, ok func() bool) {
	t.Helper()
	NoError(t, within, func() error {
		if !ok() {
			return unmet(what)
		}
		return nil
	})
}

type unmet string

func (u unmet) Error() string { return string(u) }

// NoError fails the test with the last error of try, unless that returns nil in time. It tries every 5 ms; a slow try
// is followed by a pause as long as itself, up to 100 ms.
func NoError(t T, within time.Duration, try func() error) {
	t.Helper()
	pause := func(took time.Duration) time.Duration {
		return min(max(took, 5*time.Millisecond), 100*time.Millisecond)
	}
	if err := retry(context.Background(), within, pause, try); err != nil {
		t.Fatalf("%v", err)
	}
}

// Gently is [NoError] for a try that starts programs, and returns how long it has waited. It pauses four times as long
// as the try took, from 100 ms to 2 s, so that polling does not take the machine from what it waits for.
func Gently(t T, within time.Duration, try func() error) time.Duration {
	t.Helper()
	began := time.Now()
	pause := func(took time.Duration) time.Duration { return min(max(4*took, 100*time.Millisecond), 2*time.Second) }
	if err := retry(context.Background(), within, pause, try); err != nil {
		t.Fatalf("%v", err)
	}
	return time.Since(began)
}

// Retry calls try with a fixed pause until it returns nil, the time is up or ctx has ended. Its error wraps the last
// one of try. It is for callers that measure, or that go on after a failure.
func Retry(ctx context.Context, within, every time.Duration, try func() error) error {
	return retry(ctx, within, func(time.Duration) time.Duration { return every }, try)
}

func retry(ctx context.Context, within time.Duration, pause func(took time.Duration) time.Duration, try func() error) error {
	for deadline := time.Now().Add(within); ; {
		began := time.Now()
		switch err := try(); {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		case time.Now().After(deadline):
			return fmt.Errorf("not within %s: %w", within, err)
		}
		time.Sleep(pause(time.Since(began)))
	}
}
