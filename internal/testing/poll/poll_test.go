package poll

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// recorder is a test that goes on after it has failed.
type recorder struct{ failure string }

func (*recorder) Helper()                             {}
func (r *recorder) Fatalf(format string, args ...any) { r.failure = fmt.Sprintf(format, args...) }

func TestUntilFailsOnlyAfterTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for after, want := range map[time.Duration]string{0: "", time.Minute: "", time.Hour: "not within 1m0s: it is ready"} {
			r, began := &recorder{}, time.Now()
			Until(r, time.Minute, "it is ready", func() bool { return time.Since(began) >= after })
			if r.failure != want {
				t.Errorf("ready after %s: failure %q, want %q", after, r.failure, want)
			}
		}
	})
}

func TestGentlyPausesLongerAfterASlowTry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answers := []error{errors.New("not yet"), nil}
		waited := Gently(t, time.Minute, func() (err error) {
			time.Sleep(250 * time.Millisecond)
			err, answers = answers[0], answers[1:]
			return err
		})
		if waited != 1500*time.Millisecond {
			t.Errorf("two tries of 250 ms took %s, want a pause of 1 s between them", waited)
		}
	})
}

func TestRetryWrapsTheLastError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		refused := errors.New("refused")
		try := func() error { return refused }
		if err := Retry(ctx, time.Minute, time.Second, try); !errors.Is(err, refused) || ctx.Err() != nil {
			t.Errorf("at the deadline: %v", err)
		}
		err := Retry(ctx, 24*time.Hour, time.Second, try)
		if !errors.Is(err, refused) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("at the end of the context: %v", err)
		}
	})
}
