// Package probe decides from lost probes which peers are unreached, and through which third peer their packets go.
// It counts probes and has no clock, so a daemon that does not get to run loses none. Package network sends them.
package probe

import (
	"math/bits"
	"slices"
)

const (
	// A peer is unreached when tooMany of the last window probes are lost: at 40 % TCP hardly moves.
	window, tooMany = 20, 8
	// grace is how many probes a peer may leave unanswered at first: gossip meets it before its tunnel is up.
	grace = 30
	// probation is how many probes after a recovery a failure counts as flapping, and the window that clears it then.
	probation = 60
	// inFlight is how many of the newest probes may still be under way on a slow link.
	inFlight = 2
)

// Link is the history of the probes to one peer. The zero value is a peer that is reached and was never probed.
type Link struct {
	sent      uint64 // the number of the last probe
	lost      uint64 // bit i: probe sent-i has no answer
	recovered uint64 // sent, when it was last cleared
	answered  bool   // ever
	flapping  bool
	unreached bool
}

// Send returns the number of the next probe, which is lost until it is answered.
func (l *Link) Send() uint64 {
	l.sent++
	l.lost = l.lost<<1 | 1
	return l.sent
}

// Answer notes that a probe came back, however late.
func (l *Link) Answer(number uint64) {
	if !l.answered {
		l.answered, l.lost = true, 0
	}
	l.lost &^= 1 << (l.sent - number)
}

// Lost is how many of the last n probes have no answer.
func (l *Link) Lost(n int) int { return bits.OnesCount64(l.lost & (1<<n - 1)) }

// Suspect tells whether the link should be probed often.
func (l *Link) Suspect() bool { return l.unreached || !l.answered || l.Lost(window) > 0 }

// Judge tells whether the peer is unreached. Call it before each Send.
func (l *Link) Judge() (unreached bool) {
	steady := window
	if l.flapping {
		steady = probation
	}
	switch {
	case !l.answered:
		l.unreached = l.sent >= grace
	case !l.unreached && l.Lost(window) >= tooMany:
		l.unreached, l.flapping = true, l.recovered > 0 && l.sent-l.recovered < probation
	case l.unreached && l.Lost(steady+inFlight)-l.Lost(inFlight) <= steady/window:
		l.unreached, l.recovered = false, l.sent
	}
	return l.unreached
}

// Detours returns a third peer for each of the others to which self's link is broken, if one has whole links to both.
// unreached is whom each peer does not reach, by its own word. others are sorted, so both ends choose the same.
func Detours(self string, others []string, unreached map[string][]string) map[string]string {
	broken := func(a, b string) bool { return slices.Contains(unreached[a], b) || slices.Contains(unreached[b], a) }
	detours := map[string]string{}
	for _, to := range others {
		if !broken(self, to) {
			continue
		}
		if i := slices.IndexFunc(others, func(via string) bool { return !broken(self, via) && !broken(via, to) }); i >= 0 {
			detours[to] = others[i]
		}
	}
	return detours
}
