package cluster

import (
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// reachState is what is known of whether another peer can dial this one. The zero value:
// nothing yet. It changes by what is heard, and says when to ask again.
type reachState struct {
	needed  bool          // it cannot, as it said last: a connection has to be kept
	noes    int           // how often in a row it said so
	failing time.Time     // since when it cannot be asked, or no connection be kept; zero: all is well
	pause   time.Duration // before the next question while something is not settled; 0: keepFirst
}

// answer is what came of asking a peer whether it can dial this one.
type answer struct {
	why  string // it cannot; empty: it can
	err  error  // it could not be asked
	kept error  // why no connection to it can be kept
	// ahead is how far its clock is before this one's, give or take what the answer took, if timed.
	ahead time.Duration
	timed bool
}

// failed is why nothing came of the answer; nil: something did.
func (a answer) failed() error {
	if a.err == nil && a.why != "" {
		return a.kept
	}
	return a.err
}

// next follows from an answer at now. interval is that between two questions to a peer with
// which all is well.
func (s reachState) next(a answer, now time.Time, interval time.Duration) (_ reachState, wait time.Duration) {
	if a.err == nil {
		s.needed = a.why != ""
	}
	pause := min(max(s.pause, keepFirst), keepMost)
	switch {
	case a.failed() != nil:
		if s.failing.IsZero() {
			s.failing = now
		}
		s.pause = backoff.Next(pause, keepFirst, keepMost)
		return s, pause
	case s.needed: // perhaps the machines were only too busy
		pause = max(s.pause, keepFirst)
		s.noes, s.failing, s.pause = s.noes+1, time.Time{}, backoff.Next(pause, keepFirst, interval)
		return s, pause
	}
	return reachState{}, interval
}

// dialled says that the peer can dial this one: a connection that was kept can go.
func (s reachState) dialled() bool { return !s.needed && s.failing.IsZero() }

// sure says that the last answer may be told.
func (s reachState) sure() bool { return !s.needed || s.noes >= answersInARow }

// lost follows from the end of a connection that was kept for so long.
func (s reachState) lost(lived time.Duration) (_ reachState, wait time.Duration) {
	if lived >= shortLived { // the peer restarts, and cannot be dialled for a while
		s.pause = 0
	}
	return s, min(max(s.pause, keepFirst), keepMost)
}

// met follows from gossip meeting the peer: one that restarted wants several answers soon.
func (s reachState) met() reachState {
	s.pause = 0
	return s
}
