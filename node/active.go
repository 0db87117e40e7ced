package node

import (
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/internal/host/system"
)

// active is since when a pod is active, by a clock that nobody sets: the one that counts
// from the machine's boot. It outlives the daemon, and means nothing after another boot.
type active struct {
	Boot  string        `json:"boot"`
	Since time.Duration `json:"since"` // from that boot
}

// activity is since when the pod is active.
type activity struct {
	since time.Time // by a clock that is not set; zero: not known yet
	noted *active   // the same for the next daemon
}

// begin notes since when the pod is active, once in the daemon's life. An earlier daemon's note counts unless the machine was
// booted since. Otherwise the start time in the API counts, unless that is in the future, as after a clock was set back.
func (a *activity) begin(pod *v1.Pod, machine system.System, now time.Time) {
	if !a.since.IsZero() {
		return
	}
	boot, uptime := machine.Boot(), machine.Uptime()
	var been time.Duration
	if a.noted != nil && a.noted.Boot == boot && boot != "" {
		been = uptime - a.noted.Since
	} else if start := pod.Status.StartTime; start != nil {
		been = now.Sub(start.Time)
	}
	been = max(been, 0)
	a.since = now.Add(-been)
	if boot != "" {
		a.noted = &active{Boot: boot, Since: uptime - been}
	}
}

// deadline returns when the pod's activeDeadlineSeconds are over; zero: never.
func (a *activity) deadline(pod *v1.Pod) time.Time {
	if seconds := pod.Spec.ActiveDeadlineSeconds; seconds != nil {
		return a.since.Add(time.Duration(*seconds) * time.Second)
	}
	return time.Time{}
}
