package userwg

import (
	"runtime"
	"sync"
	"time"
)

// wireguard-go verifies a handshake's response under one lock and takes it under the next, and unlike the kernel does
// not check that the handshake is still the same. If another began in between, both ends believe in a session in
// which one hears nothing, until it has sent in vain for 15 s. This file keeps other handshakes out of that gap.

// oneHandshakeWorker is the device's verbose log. It ends all handshake workers but the first as they begin, so that
// an initiation and a response are never handled at once. The device has no setting for that.
func oneHandshakeWorker(format string, args ...any) {
	if format == "Routine: handshake worker %d - started" && args[0] != 1 {
		runtime.Goexit()
	}
}

// responses keeps the greeter's own initiations away from a response that the device may be handling.
type responses struct {
	mu   sync.Mutex
	last time.Time
}

// arrive is called before the device gets a response.
func (r *responses) arrive() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last = time.Now()
}

// whenHandled calls f and returns 0, or returns how long the last response may still take. None arrives during f.
func (r *responses) whenHandled(f func()) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if left := proof - time.Since(r.last); left > 0 {
		return left
	}
	f()
	return 0
}
