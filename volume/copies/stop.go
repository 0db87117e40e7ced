package copies

import (
	"context"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// Leasable returns when this peer's pods may get a new lease, or with why not when ctx ends: see [lifecycle.Leasable].
func (c *Copier) Leasable(ctx context.Context) error {
	return c.await(ctx, func() (bool, error) {
		if !c.state.records.synced {
			return false, errStarting
		}
		err := lifecycle.Leasable(c.view())
		if err != nil {
			c.loop.Within(100 * time.Millisecond)
		}
		return err == nil, err
	})
}

// Synced tells whether the copier has caught up with the records since it started.
func (c *Copier) Synced() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state.records.synced
}

// LeasableFor is [lifecycle.LeasableFor] now.
func (c *Copier) LeasableFor() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return lifecycle.LeasableFor(c.view())
}

// SetStopping says whether this peer is being stopped in order. While it is, no pod gets a volume, and only copies that have
// all that was written are recorded as in sync. It does not block: see [Copier.Flush].
func (c *Copier) SetStopping(is bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state.stopping = is
	c.Changed()
}

// unrecorded is for how long a peer that is being stopped tries to write: there may be no majority.
const unrecorded = 5 * time.Second

// Flush waits until a peer that is being stopped has sent and recorded what it can, or ctx ends. It returns the claims
// that wait for this peer, and those of which that could not be recorded: their failover may lose what pods write last.
func (c *Copier) Flush(ctx context.Context) (waiting, unsafe []string) {
	began := c.now()
	c.mu.Lock()
	planned := c.state.planned
	c.mu.Unlock()
	if !planned || c.replan(ctx) != nil {
		return nil, nil
	}
	_ = c.await(ctx, func() (bool, error) { // what is left is told
		if c.state.stopping && len(c.state.mounts) > 0 || !c.journals.Settled() {
			return false, nil // the mounts are about to end, and the journals to learn that they go on alone
		}
		return !slices.ContainsFunc(lifecycle.Plan(c.view()), func(a lifecycle.Action) bool {
			f := c.work.failures[taskOf(a)]
			givenUp := f != nil && f.count >= persistent && (a.Kind != lifecycle.Write || c.now()-began > unrecorded)
			return a.Flushes() && !givenUp
		}), nil
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	return lifecycle.LeftBehind(c.view())
}
