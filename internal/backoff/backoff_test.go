package backoff

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestDelaysDoubleUpToTheLimit(t *testing.T) {
	for _, tt := range []struct {
		first, limit time.Duration
		want         []time.Duration
	}{
		{1, 10, []time.Duration{1, 2, 4, 8, 10, 10}},
		{2, 8, []time.Duration{2, 4, 8, 8}},
		{1, 5, []time.Duration{1, 2, 4, 5}},
		{3, 3, []time.Duration{3, 3}},
		{5, 3, []time.Duration{3, 3}},
		{1 << 61, math.MaxInt64, []time.Duration{1 << 61, 1 << 62, math.MaxInt64, math.MaxInt64}},
	} {
		var last time.Duration
		for n, want := range tt.want {
			last = Next(last, tt.first, tt.limit)
			if nth := Delay(n, tt.first, tt.limit); last != want || nth != want {
				t.Errorf("from %d to %d, step %d: Next is %d and Delay %d, want %d", tt.first, tt.limit, n, last, nth, want)
			}
		}
	}
}

func TestDelayTakesAnyCount(t *testing.T) {
	for n, want := range map[int]time.Duration{-1: time.Second, 34: time.Hour, 64: time.Hour, math.MaxInt: time.Hour} {
		if got := Delay(n, time.Second, time.Hour); got != want {
			t.Errorf("after %d failures: %s, want %s", n, got, want)
		}
	}
}

func TestSleepEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		if live := Sleep(ctx, time.Second); !live || time.Since(began) != time.Second {
			t.Errorf("a second: %t after %s", live, time.Since(began))
		}
		if live := Sleep(ctx, time.Hour); live || time.Since(began) != time.Minute {
			t.Errorf("beyond the deadline: %t after %s", live, time.Since(began))
		}
	})
}
