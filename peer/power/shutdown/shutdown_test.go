package shutdown

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rundigitalplatform/rookery/configs"
	"github.com/rundigitalplatform/rookery/peer/power/logind"
)

// steps notes what is done, and how much time is left for the volumes. Pods take a second to end.
type steps struct {
	done            []string
	waiting, unsafe []string
}

func (s *steps) note(step ...any)       { s.done = append(s.done, fmt.Sprint(step...)) }
func (s *steps) Finish(context.Context) { s.note("finish") }
func (s *steps) CallOff()               { s.note("call off") }
func (s *steps) SetStopping(is bool)    { s.note("stopping ", is) }

func (s *steps) Begin(_ context.Context, ordinary, critical time.Duration) {
	s.note("pods ", ordinary, critical)
	time.Sleep(time.Second)
}

func (s *steps) Flush(ctx context.Context) (waiting, unsafe []string) {
	deadline, _ := ctx.Deadline()
	s.note("flush ", time.Until(deadline))
	return s.waiting, s.unsafe
}

func TestPodsEndBeforeTheirVolumesAreFlushed(t *testing.T) {
	yes := func() bool { return true }
	for want, cfg := range map[string]Config{
		"stopping true, flush 12s, finish":                {},
		"pods 2m0s 30s, stopping true, flush 17s, finish": {MachineStops: yes},
		"pods 30s 30s, stopping true, flush 30s, finish": {
			MachineStops: yes, EndPods: func() (time.Duration, bool) { return 30 * time.Second, true },
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &steps{}
			cfg.Pods, cfg.Copies, cfg.Stopped = s, s, func(notice string) { s.note(notice) }
			New(cfg).Stop(t.Context())
			if got := strings.Join(s.done, ", "); got != want {
				t.Errorf("%s, want %s", got, want)
			}
		})
	}
}

func TestTheUserIsToldOfVolumesThatCannotLeave(t *testing.T) {
	s, notice := &steps{waiting: []string{"shop/db"}, unsafe: []string{"shop/photos"}}, ""
	New(Config{
		Self: "h1", Pods: s, Copies: s, Stopped: func(text string) { notice = text }, Log: slog.New(slog.DiscardHandler),
	}).Stop(t.Context())
	for _, want := range []string{"shop/db wait for this peer", "rookery drain h1",
		"recorded that the volumes of shop/photos"} {
		if !strings.Contains(notice, want) {
			t.Errorf("%q lacks %q", notice, want)
		}
	}
}

// logind waits 5 s by default, and then systemd stops the daemon.
func TestPodsKeepTheirGraceIfLogindDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &steps{}
		sequence := New(Config{Pods: s, Copies: s, Logind: func(ctx context.Context, cfg logind.Config) error {
			cfg.Delays(time.Second / 2)
			cfg.Stopping(ctx)
			return nil
		}})
		go func() {
			if err := sequence.WatchLogind(t.Context()); err != nil {
				t.Error(err)
			}
		}()
		time.Sleep(time.Second / 2)
		sequence.Stop(t.Context())
		const want = "pods 2m0s 30s, flush 12s, finish, stopping true, flush 12s, finish"
		if got := strings.Join(s.done, ", "); got != want || sequence.LogindDelay() != time.Second/2 {
			t.Errorf("%s after %s, want %s", got, sequence.LogindDelay(), want)
		}
	})
}

func TestSystemdWaitsForTheWholeSequence(t *testing.T) {
	if need := configs.MaxGrace + criticalGrace + flushTime; configs.ShutdownDelay <= need || configs.StopTimeout <= need+lastFlushTime {
		t.Errorf("%s and %s are too short for %s and the last flush", configs.ShutdownDelay, configs.StopTimeout, need)
	}
	for file, line := range map[string]string{
		configs.Logind: fmt.Sprintf("\nInhibitDelayMaxSec=%.0f\n", configs.ShutdownDelay.Seconds()),
		configs.Unit:   fmt.Sprintf("\nTimeoutStopSec=%.0f\n", configs.StopTimeout.Seconds()),
	} {
		if !strings.Contains(file, line) {
			t.Errorf("%q is missing in:\n%s", line, file)
		}
	}
}
