package plan

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

const (
	// refusedPause is the longest between two attempts with refused events: services block who keeps being refused.
	refusedPause = 15 * time.Minute
	// refusedKept is how long an event is refused before it is given up.
	refusedKept = 24 * time.Hour
)

// advising is the error of a delivery that the receiver has answered.
type advising interface {
	// Advice tells whether another message may fare better, and how long none is to be sent.
	Advice() (refused bool, wait time.Duration)
}

// refusals are the events of messages that a receiver has refused. They step aside for newer ones, and are tried again
// in ever smaller messages, until only those are left that are to blame.
type refusals struct {
	events   map[string]refusal // by ID
	size     int                // of the next message, in events
	failures int
	retry    time.Time
	err      string
}

type refusal struct{ first, last time.Time }

func (r *refusals) has(e Event) bool {
	_, has := r.events[e.ID]
	return has
}

// keep forgets the events that have left the queue.
func (r *refusals) keep(queue []Event) {
	maps.DeleteFunc(r.events, func(id string, _ refusal) bool {
		return !slices.ContainsFunc(queue, func(e Event) bool { return e.ID == id })
	})
	if len(r.events) == 0 {
		*r = refusals{}
	}
}

// next chooses the events of a message from a queue.
func (r *refusals) next(queue []Event, reached func(time.Time) bool) []Event {
	if fresh := slices.DeleteFunc(slices.Clone(queue), r.has); len(fresh) > 0 || !reached(r.retry) {
		return fresh
	}
	slices.SortStableFunc(queue, func(a, b Event) int { return r.events[a.ID].last.Compare(r.events[b.ID].last) })
	return queue[:min(len(queue), r.size)]
}

// add notes a refused message, and returns its events that are given up.
func (r *refusals) add(now time.Time, events []Event, err error) (expired []Event) {
	if r.events == nil {
		r.events = map[string]refusal{}
	}
	for _, e := range events {
		first := cmp.Or(r.events[e.ID].first, now)
		if r.events[e.ID] = (refusal{first, now}); now.Sub(first) >= refusedKept {
			expired = append(expired, e)
		}
	}
	r.size, r.err, r.retry = max(len(events)/2, 1), err.Error(), now.Add(backoff.Delay(r.failures, pace, refusedPause))
	r.failures++
	return expired
}

// taken notes a message that was delivered.
func (r *refusals) taken(events []Event) {
	if slices.ContainsFunc(events, r.has) {
		r.size, r.failures = 2*len(events), 0
	}
}
