package machine

import (
	"context"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// clock counts from a boot, and may drift. The time of day is the one virtual clock on all machines.
type clock struct {
	mu    sync.Mutex
	rate  float64
	since time.Time     // the rate was set
	base  time.Duration // the uptime then
}

func newClock() *clock { return &clock{rate: 1, since: time.Now()} }

// SetDrift has the uptime go at so many seconds a second, until the next boot.
func (m *Machine) SetDrift(rate float64) {
	c := m.kernel.Load().clock
	base := c.Uptime()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rate, c.since, c.base = rate, time.Now(), base
}

func (c *clock) Uptime() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.base + time.Duration(float64(time.Since(c.since))*c.rate)
}

func (c *clock) Sleep(ctx context.Context, until time.Duration) error {
	for left := until - c.Uptime(); left > 0 && ctx.Err() == nil; left = until - c.Uptime() {
		c.mu.Lock()
		rate := c.rate
		c.mu.Unlock()
		backoff.Sleep(ctx, max(time.Duration(float64(left)/rate), 1))
	}
	return nil
}
