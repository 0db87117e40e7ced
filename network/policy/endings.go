package policy

import (
	"errors"
	"log/slog"
	"sync"
	"time"

	"sigs.k8s.io/knftables"

	"github.com/rundigitalplatform/rookery/network/conntrack"
	"github.com/rundigitalplatform/rookery/network/overlay"
)

// lookMin to lookMax are the pauses, each twice the one before, between the looks at
// connections that were ended: an answer under way takes no longer than all of them.
const lookMin, lookMax = 200 * time.Millisecond, 30 * time.Second

// endings end tracked connections that policies do not allow any more, and look for a while
// whether they have come back. Its methods may be called concurrently.
type endings struct {
	log *slog.Logger

	mu                sync.Mutex
	of                map[knftables.Family]disallowed
	again             *time.Timer   // of the next look; nil: none was needed yet
	pause             time.Duration // before it
	ended             time.Time     // when the policies last ended a connection
	noConntrackLogged bool
}

// end deletes the connections that the model does not allow. A failure is no reason to write the
// rules again.
func (e *endings) end(m model) {
	e.mu.Lock()
	defer e.mu.Unlock()
	d, ok := e.of[m.family]
	if !ok {
		d = disallowed{model: m, answers: map[tuple]flow{}}
	}
	if !e.delete(d) {
		return
	}
	e.of[m.family], e.pause, e.ended = d, lookMin, time.Now()
	e.stopLooking()
	e.again = time.AfterFunc(e.pause, e.look)
}

// change calls write, which gives the kernel the rules of m, and has what was ended judged by m from then on.
//
// No look runs in between. It would delete a connection that the kernel's rules allow. The server's next packet
// would have that tracked again in the opposite direction, where no later policy against the client finds it.
func (e *endings) change(m model, write func() error) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if err := write(); err != nil {
		return err
	}
	if d, ok := e.of[m.family]; ok {
		e.of[m.family] = d.under(m)
	}
	return nil
}

// look finds what was ended and has come back. Of a protocol that says nothing of
// beginnings, an answer that was under way begins a connection of its own, from the end that
// may talk, and what the other end goes on to send would pass as its answers.
func (e *endings) look() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.stopLooking() // end may have set another timer while this look waited for mu
	back := false
	for _, d := range e.of {
		back = e.delete(d) || back
	}
	// A busy flow has the next answer under way already. One that is allowed comes back for ever, so that has an end.
	if e.pause *= 2; back && time.Since(e.ended) < lookMax {
		e.pause = lookMin
	}
	if e.pause > lookMax {
		clear(e.of)
		return
	}
	e.again = time.AfterFunc(e.pause, e.look)
}

// stop ends the looks.
func (e *endings) stop() {
	e.mu.Lock()
	defer e.mu.Unlock()
	clear(e.of)
	e.pause = lookMax // for one that is about to begin
	e.stopLooking()
}

func (e *endings) stopLooking() {
	if e.again != nil {
		e.again.Stop()
	}
}

// delete tells whether it is worth another look.
func (e *endings) delete(d disallowed) bool {
	var n uint
	var err error
	if d.machine, err = overlay.LocalAddrs(); err == nil {
		n, err = conntrack.Delete(d.family, d)
	}
	switch {
	case errors.Is(err, conntrack.ErrUnavailable):
		if !e.noConntrackLogged {
			e.log.Warn("connections that are not allowed any more cannot be ended", "err", err)
			e.noConntrackLogged = true
		}
		return false
	case err != nil:
		e.log.Warn("connections that are not allowed any more could not be ended", "err", err)
		return true
	case n > 0:
		e.log.Info("ended connections that are not allowed any more", "connections", n)
	}
	return n > 0
}
