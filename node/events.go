package node

import (
	"context"
	"time"

	v1 "k8s.io/api/core/v1"
	typedcore "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/record"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// startEvents sends what is recorded to the API; the broadcaster aggregates and
// limits per pod. stop drops what was not sent yet.
func (a *Agent) startEvents(ctx context.Context) (stop func()) {
	var crowd int      // the most pods that have been starting at once, of late
	var last time.Time // when one was
	a.caster.StartRecordingToSink(&politeSink{&typedcore.EventSinkImpl{Interface: a.cfg.Client.CoreV1().Events("")}, func(at time.Time) {
		for ; ctx.Err() == nil; backoff.Sleep(ctx, eventPoll) {
			// The last of a crowd have their probes and their status before them, here and on other peers.
			if time.Since(last) >= time.Duration(crowd-1)*eventPoll {
				crowd = 0
			}
			if n := a.starting(); n > 0 {
				crowd, last = max(crowd, n), time.Now()
			}
			if time.Since(at).Abs() >= min(time.Duration(crowd)*eventPatience, longestEventPatience) {
				return
			}
		}
	}})
	return a.caster.Shutdown
}

const (
	// eventPatience is how long an event waits for each pod that starts: seven for each would
	// take the time that the pods' status needs, for which traffic waits.
	eventPatience        = 3 * time.Second
	longestEventPatience = 3 * eventPatience
	eventPoll            = 100 * time.Millisecond
)

// politeSink lets more urgent things go first.
type politeSink struct {
	record.EventSink
	wait func(at time.Time)
}

func (s *politeSink) Create(e *v1.Event) (*v1.Event, error) {
	s.wait(e.LastTimestamp.Time)
	return s.EventSink.Create(e)
}

func (s *politeSink) Patch(e *v1.Event, data []byte) (*v1.Event, error) {
	s.wait(e.LastTimestamp.Time)
	return s.EventSink.Patch(e, data)
}

// starting counts the pods that are to become Ready, and for which something is being done.
func (a *Agent) starting() (pods int) {
	for _, snap := range a.snapshots() {
		if snap.working && !snap.ending.begun() {
			pods++
		}
	}
	return pods
}
