package relay

import (
	"slices"
	"time"
)

// receipts tracks the barriers that a session has sent and its mirror has not confirmed. A session sends the gate's barriers
// and its own checkpoints, so it numbers them itself, and maps each confirmation back to a barrier of the gate.
type receipts struct {
	sent    uint64    // the number of the last barrier
	pending []receipt // the unconfirmed barriers, up to that one
	since   time.Time // when the first change after that barrier was sent; zero: there is none
	reached uint64    // the peer has all before this barrier of the gate
}

// A receipt is a barrier that the peer has not confirmed.
type receipt struct {
	gate  uint64    // the gate's last barrier then
	since time.Time // when the first change after the barrier before was sent; zero: there was none
}

// change notes that a change is being sent.
func (r *receipts) change() {
	if r.since.IsZero() {
		r.since = time.Now()
	}
}

// barrier returns the number for the next barrier, given the gate's last one.
func (r *receipts) barrier(gate uint64) uint64 {
	r.pending, r.since = append(r.pending, receipt{gate, r.since}), time.Time{}
	r.sent++
	return r.sent
}

// confirm notes the peer's answer, and returns the gate's barrier before which the peer has everything.
func (r *receipts) confirm(number uint64) (gate uint64) {
	if later := r.sent - number; number <= r.sent && later < uint64(len(r.pending)) {
		last := len(r.pending) - 1 - int(later)
		r.reached = r.pending[last].gate
		r.pending = slices.Delete(r.pending, 0, last+1)
	}
	return r.reached
}

// lag returns the age of the oldest change that the peer has not confirmed, or 0.
func (r *receipts) lag() time.Duration {
	for _, p := range r.pending {
		if !p.since.IsZero() {
			return time.Since(p.since)
		}
	}
	if r.since.IsZero() {
		return 0
	}
	return time.Since(r.since)
}
