package probe

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
)

func TestNoProbeCountsAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to := time.Now().Add(5500*time.Millisecond), time.Now().Add(time.Minute)
		broken := to.Add(time.Minute)
		s := New(t.Context(), Config{
			Container: &v1.Container{LivenessProbe: &v1.Probe{PeriodSeconds: 1, FailureThreshold: 1}},
			Paused:    func(since time.Time) bool { return time.Now().After(from) && since.Before(to) },
			Once: func(context.Context, *v1.Probe) (bool, string, error) {
				time.Sleep(900 * time.Millisecond)
				now := time.Now()
				return now.Before(from) || now.After(to.Add(time.Second)) && now.Before(broken), "", nil
			},
			Changed: func() {}, Missed: func(Kind, string) {},
		})
		defer s.Stop()
		if time.Sleep(time.Until(broken) - time.Second); s.Verdict().Failed != "" {
			t.Error("the pause restarts the container")
		}
		if time.Sleep(5 * time.Second); s.Verdict().Failed != Liveness {
			t.Error("it is not probed after the pause")
		}
	})
}
