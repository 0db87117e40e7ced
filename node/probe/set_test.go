package probe

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

// When probes are asked and what follows, by every knob. The program is well from and until
// some second after its start; what is told are the seconds of the requests and the changes.
func TestSet(t *testing.T) {
	for _, tt := range []struct {
		name, container string
		well            func(second int) bool
		restarted       time.Duration // how long ago the container was started; the daemon is new
		ready           bool          // and it was ready before
		until           int
		want            string
		busy            func(second int) bool // nothing can be asked; nil: never
	}{
		{"what could not be asked is unknown", `livenessProbe: {periodSeconds: 1, failureThreshold: 2}`,
			func(s int) bool { return s < 4 }, 0, false, 8,
			"0 Liveness, 1 Liveness unknown, 2 Liveness unknown, 3 Liveness unknown, 4 Liveness missed, 5 Liveness unknown, 6 Liveness missed, 6 failed=Liveness",
			func(s int) bool { return s > 0 && s < 4 || s == 5 }},
		{"liveness fails for good", `livenessProbe: {initialDelaySeconds: 2, periodSeconds: 3, failureThreshold: 2}`,
			func(s int) bool { return s < 4 }, 0, false, 20,
			"2 Liveness, 5 Liveness missed, 8 Liveness missed, 8 failed=Liveness", nil},
		{"one failure is forgiven", `livenessProbe: {periodSeconds: 1, failureThreshold: 2}`,
			func(s int) bool { return s != 1 }, 0, false, 3,
			"0 Liveness, 1 Liveness missed, 2 Liveness, 3 Liveness", nil},
		{"startup holds the others back", `{startupProbe: {periodSeconds: 2, failureThreshold: 3}, livenessProbe: {periodSeconds: 10, failureThreshold: 1}, readinessProbe: {periodSeconds: 10}}`,
			func(s int) bool { return s >= 4 }, 0, false, 5,
			"0 Startup missed, 2 Startup missed, 4 Startup, 4 started, 4 Liveness, 4 Readiness, 4 started ready", nil},
		{"startup fails", `{startupProbe: {periodSeconds: 2, failureThreshold: 2}, livenessProbe: {periodSeconds: 1}}`,
			func(int) bool { return false }, 0, false, 9,
			"0 Startup missed, 2 Startup missed, 2 failed=Startup", nil},
		{"success in a row", `readinessProbe: {periodSeconds: 2, successThreshold: 3, failureThreshold: 2}`,
			func(s int) bool { return s < 6 }, 0, false, 9,
			"0 Readiness, 2 Readiness, 4 Readiness, 4 started ready, 6 Readiness missed, 8 Readiness missed, 8 started", nil},
		{"the delay counts from the start", `readinessProbe: {initialDelaySeconds: 10, periodSeconds: 60}`,
			func(int) bool { return true }, 7 * time.Second, false, 9,
			"3 Readiness, 3 started ready", nil},
		{"the clock was set back since", `livenessProbe: {initialDelaySeconds: 2, periodSeconds: 60}`,
			func(int) bool { return true }, -time.Hour, false, 9,
			"2 Liveness", nil},
		{"ready until it says no", `readinessProbe: {periodSeconds: 2, failureThreshold: 2}`,
			func(s int) bool { return s < 2 }, time.Hour, true, 5,
			"0 Readiness, 2 Readiness missed, 4 Readiness missed, 4 started", nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := &v1.Container{}
			if err := yaml.UnmarshalStrict([]byte(tt.container), c); err != nil {
				t.Fatal(err)
			}
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				var mu sync.Mutex
				var set *Set
				said := ""
				say := func(format string, args ...any) {
					mu.Lock()
					defer mu.Unlock()
					if said != "" {
						said += ", "
					}
					said += fmt.Sprint(int(time.Since(began).Seconds()), " ", fmt.Sprintf(format, args...))
				}
				kinds := map[*v1.Probe]Kind{c.StartupProbe: Startup, c.LivenessProbe: Liveness, c.ReadinessProbe: Readiness}
				mu.Lock()
				set = New(t.Context(), Config{
					Container: c, StartedAt: began.Add(-tt.restarted), AlreadyReady: tt.ready,
					Once: func(_ context.Context, p *v1.Probe) (bool, string, error) {
						if tt.busy != nil && tt.busy(int(time.Since(began).Seconds())) {
							return false, "", errors.New("no engine")
						}
						if kinds[p] == Readiness {
							time.Sleep(time.Millisecond) // so that they have an order
						}
						well := tt.well(int(time.Since(began).Seconds()))
						if well {
							say("%s", kinds[p])
						}
						return well, "", nil
					},
					Changed: func() {
						mu.Lock()
						v := set.Verdict()
						mu.Unlock()
						switch {
						case v.Failed != "":
							say("failed=%s", v.Failed)
						case v.Ready:
							say("started ready")
						default:
							say("started")
						}
					},
					Missed:  func(kind Kind, _ string) { say("%s missed", kind) },
					Unknown: func(kind Kind, _ error) { say("%s unknown", kind) },
				})
				mu.Unlock()
				time.Sleep(time.Duration(tt.until)*time.Second + 500*time.Millisecond)
				set.Stop()
				if said != tt.want {
					t.Errorf("have %s\nwant %s", said, tt.want)
				}
			})
		})
	}
}

// Probes that pass come to the full second, whenever they began; commands stay apart.
func TestCoalescing(t *testing.T) {
	for _, tt := range []struct {
		period int32
		first  time.Duration
		exec   *v1.ExecAction
		want   string
	}{
		{2, 300 * time.Millisecond, nil, "[300ms 2s 4s]"},
		{2, 700 * time.Millisecond, nil, "[700ms 2s 4s]"},
		{2, 1600 * time.Millisecond, nil, "[1.6s 4s 6s]"},
		{3, 300 * time.Millisecond, nil, "[300ms 3s]"},
		{2, 300 * time.Millisecond, &v1.ExecAction{}, "[300ms 2.3s 4.3s]"},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			time.Sleep(tt.first)
			var asked []time.Duration
			set := New(t.Context(), Config{
				Container: &v1.Container{LivenessProbe: &v1.Probe{PeriodSeconds: tt.period, ProbeHandler: v1.ProbeHandler{Exec: tt.exec}}},
				Once: func(context.Context, *v1.Probe) (bool, string, error) {
					asked = append(asked, time.Since(began))
					time.Sleep(10 * time.Millisecond)
					return true, "", nil
				},
			})
			time.Sleep(5 * time.Second)
			set.Stop()
			if have := fmt.Sprint(asked); have != tt.want {
				t.Errorf("asked at %s, want %s", have, tt.want)
			}
		})
	}
}
