package nas

import (
	"context"
	"errors"
	"sync"
	"time"
)

// errHung is of a call that has not returned in time. It may still have its effect.
var errHung = errors.New("the server does not answer")

// calls runs functions that may never return, one at a time for each key. So a share that hangs costs one thread,
// however often it is tried. The zero value is ready.
type calls struct {
	mu      sync.Mutex
	running map[string]*call
}

type call struct {
	since time.Time
	done  chan struct{}
	err   error // after done
}

// start runs f unless a call with that key is running, and returns the one that runs now.
func (c *calls) start(key string, f func() error) (now *call, started bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now = c.running[key]; now != nil {
		return now, false
	}
	if c.running == nil {
		c.running = map[string]*call{}
	}
	now = &call{since: time.Now(), done: make(chan struct{})}
	c.running[key] = now
	go func() {
		now.err = f()
		c.mu.Lock()
		delete(c.running, key)
		c.mu.Unlock()
		close(now.done)
	}()
	return now, true
}

// do runs f after the calls with that key before it. It fails with errHung once any of them has taken longer than limit.
func (c *calls) do(ctx context.Context, key string, limit time.Duration, f func() error) error {
	for {
		now, own := c.start(key, f)
		if err := now.wait(ctx, limit); err != nil {
			return err
		} else if own {
			return now.err
		}
	}
}

// wait is nil when the call has returned, whatever it has returned.
func (c *call) wait(ctx context.Context, limit time.Duration) error {
	select {
	case <-c.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(limit - time.Since(c.since)):
		return errHung
	}
}
