package follow

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// What happens at which millisecond, and when Apply is called for it. Each call takes 5 ms.
func TestLoop(t *testing.T) {
	const pace, lazy = 50 * time.Millisecond, 300 * time.Millisecond
	for _, tt := range []struct {
		name string
		does map[int]func(l *Loop, urgent chan struct{})
		want string
	}{
		{"nothing", nil, ""},
		{"a burst is one", map[int]func(*Loop, chan struct{}){
			100: func(l *Loop, _ chan struct{}) { l.Changed(pace) }, 103: func(l *Loop, _ chan struct{}) { l.Changed(pace) }, 109: func(l *Loop, _ chan struct{}) { l.Changed(pace) },
		}, "110"},
		{"the next keeps its pace", map[int]func(*Loop, chan struct{}){
			100: func(l *Loop, _ chan struct{}) { l.Changed(pace) }, 120: func(l *Loop, _ chan struct{}) { l.Changed(pace) },
		}, "110 165"},
		{"one that can wait does, and not for ever", map[int]func(*Loop, chan struct{}){
			100: func(l *Loop, _ chan struct{}) { l.Changed(pace) }, 120: func(l *Loop, _ chan struct{}) { l.Changed(lazy) },
		}, "110 415"},
		{"it goes with one that cannot", map[int]func(*Loop, chan struct{}){
			100: func(l *Loop, _ chan struct{}) { l.Changed(pace) }, 120: func(l *Loop, _ chan struct{}) { l.Changed(lazy) }, 200: func(l *Loop, _ chan struct{}) { l.Changed(pace) },
		}, "110 210"},
		{"what comes during a call is not lost", map[int]func(*Loop, chan struct{}){
			100: func(l *Loop, _ chan struct{}) { l.Changed(pace) }, 112: func(l *Loop, _ chan struct{}) { l.Changed(lazy); l.Changed(pace) },
		}, "110 165"},
		{"urgent", map[int]func(*Loop, chan struct{}){
			100: func(l *Loop, _ chan struct{}) { l.Changed(pace) }, 120: func(_ *Loop, urgent chan struct{}) { urgent <- struct{}{}; close(urgent) },
		}, "110 120!"},
		{"at once, and later", map[int]func(*Loop, chan struct{}){
			100: func(l *Loop, _ chan struct{}) { l.Within(time.Second); l.Within(0) }, 112: func(l *Loop, _ chan struct{}) { l.Within(time.Second) },
		}, "100 1112"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				var calls []string
				urgent := make(chan struct{}, 1)
				l := NewLoop(Config{Urgent: urgent, Settle: 10 * time.Millisecond, Apply: func(_ context.Context, urgent bool) error {
					call := fmt.Sprint(time.Since(began).Milliseconds())
					if urgent {
						call += "!"
					}
					calls = append(calls, call)
					time.Sleep(5 * time.Millisecond)
					return nil
				}})
				for at, do := range tt.does {
					time.AfterFunc(time.Duration(at)*time.Millisecond, func() { do(l, urgent) })
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				l.Run(ctx)
				if have := strings.Join(calls, " "); have != tt.want {
					t.Errorf("called at %s, want %s", have, tt.want)
				}
			})
		})
	}
}

// Failures are tried again, ever more slowly, and from the beginning after a success.
func TestLoopFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var failures atomic.Int32
		failures.Store(5)
		var calls, pauses []time.Duration
		l := NewLoop(Config{RetryMin: time.Second, RetryMax: 5 * time.Second, Failed: func(_ error, pause time.Duration) { pauses = append(pauses, pause) },
			Apply: func(context.Context, bool) error {
				calls = append(calls, time.Since(began))
				if failures.Add(-1) >= 0 {
					return errors.New("no")
				}
				return nil
			}})
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		l.Within(0)
		time.AfterFunc(time.Minute, func() { failures.Store(1); l.Within(0) })
		l.Run(ctx)
		if have := fmt.Sprint(calls, pauses); have != "[0s 1s 3s 7s 12s 17s 1m0s 1m1s] [1s 2s 4s 5s 5s 1s]" {
			t.Error(have)
		}
	})
}
