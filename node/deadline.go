package node

import (
	"time"
)

// mostDoublings of callTimeout: 16 minutes.
const mostDoublings = 3

// startTimeout bounds the calls that create or start a part of the pod. Each time that one runs out, the next gets twice as
// long. What was half made is undone, so on a slow board the pod would otherwise start over for ever.
type startTimeout struct{ doublings int }

// startDeadline is the deadline of one such call.
type startDeadline struct {
	at        time.Time
	doublings int
}

func (t *startTimeout) deadline() startDeadline {
	return startDeadline{time.Now().Add(callTimeout << t.doublings), t.doublings}
}

// note doubles the timeout if the call that has just returned ran out of time.
func (t *startTimeout) note(d startDeadline) {
	if !time.Now().Before(d.at) {
		t.doublings = min(d.doublings+1, mostDoublings)
	}
}
