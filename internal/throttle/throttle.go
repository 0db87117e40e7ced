// Package throttle slows down the guessing of join tokens and passwords, in bounded memory.
package throttle

import (
	"net/netip"
	"sync"
	"time"
)

const (
	// Burst failures of one sender are taken before it has to
	// wait: a human who pastes the wrong line a few times is not locked out.
	Burst = 10
	// Refill gives one more try back.
	Refill = 6 * time.Second
	// tracked bounds the senders remembered (about 100 bytes each).
	tracked = 1024
)

// Sender is what counts as one machine: an address of IPv4, or a /64 of IPv6.
func Sender(a netip.Addr) netip.Addr {
	if a = a.Unmap(); a.Is4() {
		return a
	}
	return netip.PrefixFrom(a, 64).Masked().Addr()
}

// Limit counts failures by sender. The zero value is ready, and safe for concurrent use.
type Limit struct {
	mu    sync.Mutex
	fails map[string]failures
}

type failures struct {
	n    float64 // decays by one each Refill
	seen time.Time
}

func (f failures) at(now time.Time) float64 {
	return max(0, f.n-float64(now.Sub(f.seen))/float64(Refill))
}

// Allow tells whether a sender may try now.
func (l *Limit) Allow(from string, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.fails[from].at(now) <= Burst-1
}

// Failed counts a wrong guess.
func (l *Limit) Failed(from string, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.fails == nil {
		l.fails = make(map[string]failures)
	}
	if _, ok := l.fails[from]; !ok && len(l.fails) >= tracked {
		l.evict(now)
	}
	l.fails[from] = failures{n: l.fails[from].at(now) + 1, seen: now}
}

// evict drops what has decayed, and the least guilty one if nothing has.
func (l *Limit) evict(now time.Time) {
	var least string
	lowest := -1.0
	for a, f := range l.fails {
		n := f.at(now)
		if n == 0 {
			delete(l.fails, a)
		} else if lowest < 0 || n < lowest {
			least, lowest = a, n
		}
	}
	if len(l.fails) >= tracked {
		delete(l.fails, least)
	}
}
