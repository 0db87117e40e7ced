package node

import (
	"time"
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

// beActive notes since when the pod is active, once in the daemon's life: from then on it
// counts by a clock that is not set. What a former daemon noted counts if the machine was
// not booted since; else the start that the API was told, unless that lies in the future,
// as where the clock was ahead then or begins in 1970 now. Called with mu.
func (w *worker) beActive(now time.Time) {
	if !w.activity.since.IsZero() {
		return
	}
	boot, since := w.a.cfg.System.Boot(), w.a.cfg.System.Uptime()
	var been time.Duration
	if was := w.activity.noted; was != nil && was.Boot == boot && boot != "" {
		been = since - was.Since
	} else if start := w.pod.Status.StartTime; start != nil {
		been = now.Sub(start.Time)
	}
	been = max(been, 0)
	w.activity.since = now.Add(-been)
	if boot != "" {
		w.activity.noted = &active{Boot: boot, Since: since - been}
	}
}

// deadline is when activeDeadlineSeconds are over; zero: never. Called with mu.
func (w *worker) deadline() time.Time {
	s := w.pod.Spec.ActiveDeadlineSeconds
	if s == nil {
		return time.Time{}
	}
	return w.activity.since.Add(time.Duration(*s) * time.Second)
}
