package fence

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Grants is what a leader knows of leases, for one term. Its methods may be called concurrently.
type Grants struct {
	// Restarting tells whether the state has recorded that a peer's lease may last for [RestartTime]. It must not block,
	// and is set before any method is called. nil: never.
	Restarting func(peer string) bool

	confirm func(context.Context) error
	clock   func() time.Time

	mu      sync.Mutex
	began   time.Time // no earlier leader has renewed a lease since
	renewed map[string]time.Time
	taken   map[string]bool // peers whose pods are being replaced
}

// NewGrants begins a term now, which must not be before this peer won the election: leases that earlier
// leaders have renewed since then do not count. confirm has a majority say, after it was called, that this
// peer still leads in this term. clock is [time.Now], or runs as steadily.
func NewGrants(confirm func(context.Context) error, clock func() time.Time) *Grants {
	return &Grants{confirm: confirm, clock: clock, began: clock(), renewed: map[string]time.Time{}, taken: map[string]bool{}}
}

// ErrTaken is that the pods of a peer are being replaced. It gets its lease when that is done.
var ErrTaken = errors.New("the pods of this peer are being replaced")

// Renew renews a peer's lease, unless its pods are being replaced.
func (g *Grants) Renew(ctx context.Context, peer string) error {
	if err := g.confirm(ctx); err != nil {
		return fmt.Errorf("confirm that this peer leads: %w", err)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.taken[peer] {
		return ErrTaken
	}
	g.renewed[peer] = g.clock()
	return nil
}

// Take tells whether nothing runs on a peer any more that must not run twice, or in how long that may
// be so. If it is, the peer gets no lease before Give is called.
func (g *Grants) Take(peer string) (free bool, in time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	last := g.began
	if at, ok := g.renewed[peer]; ok {
		last = at
	}
	wait := Wait
	if g.Restarting != nil && g.Restarting(peer) {
		wait = RestartWait
	}
	if in = last.Add(wait).Sub(g.clock()); in > 0 {
		return false, in
	}
	g.taken[peer] = true
	return true, 0
}

// Give lets a peer have its lease again: what replaces its pods is written.
func (g *Grants) Give(peer string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.taken, peer)
}
