package trial

import (
	"context"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestADoubtTellsThePodsFaultFromTheMachines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var trials, failing atomic.Int32
		g := NewGate(GateConfig{
			File: filepath.Join(t.TempDir(), "passed"), Changed: func() {}, Log: slog.New(slog.DiscardHandler),
			Try: func(context.Context) (Result, error) {
				if trials.Add(1); failing.Add(-1) >= 0 {
					return notStarted("runc: exec format error"), nil
				}
				return Result{{Name: "start"}}, nil
			},
		})
		g.setSystem("one")
		go g.Run(t.Context())
		synctest.Wait()
		for _, c := range []struct {
			name            string
			after           time.Duration
			failing, trials int32
			broken          bool
		}{
			{"a mistake of the pod", 0, 0, 1, false},
			{"the next one, soon after", 0, 0, 0, false},
			{"one failure is no verdict", doubtEvery, 1, 2, false},
			{"a broken machine", doubtEvery, 1000, 2, true},
		} {
			time.Sleep(c.after)
			trials.Store(0)
			failing.Store(c.failing)
			g.Doubt()
			time.Sleep(5 * time.Second)
			if trials.Load() != c.trials || g.State().Broken != c.broken {
				t.Errorf("%s: %d trials, %+v", c.name, trials.Load(), g.State())
			}
		}
		time.Sleep(24 * time.Hour)
		failing.Store(0)
		if time.Sleep(doubtEvery + time.Second); g.State().Broken {
			t.Error("the repair goes unnoticed")
		}
	})
}
