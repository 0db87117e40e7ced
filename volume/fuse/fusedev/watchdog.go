package fusedev

import (
	"sync"
	"time"
)

// slow is how long a request may hold up the following ones. The watchdog notices it after up to twice that time.
const slow = 2 * time.Millisecond

// A watchdog replaces a reader whose request is slow, as when it waits for a disk. Its timer runs only while requests come.
type watchdog struct {
	replace func() // starts the next reader

	mu      sync.Mutex
	turn    uint64 // counts the requests
	busy    bool   // the reader is handling the last request
	seen    uint64 // turn at the last check
	ticking bool
}

// begin notes that the reader handles a request.
func (w *watchdog) begin() (turn uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.turn, w.busy = w.turn+1, true
	if !w.ticking {
		w.schedule()
	}
	return w.turn
}

// end notes that a request is answered, and reports whether its reader was replaced meanwhile.
func (w *watchdog) end(turn uint64) (replaced bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if replaced = w.turn != turn || !w.busy; !replaced {
		w.busy = false
	}
	return replaced
}

// schedule is called with mu.
func (w *watchdog) schedule() {
	w.seen, w.ticking = w.turn, true
	time.AfterFunc(slow, w.check)
}

func (w *watchdog) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ticking = false; w.turn != w.seen {
		w.schedule()
	} else if w.busy {
		w.busy = false
		w.replace()
	}
}
