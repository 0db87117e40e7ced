package mounts

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume/store/shelf"
)

// gate holds back the changes of mounts while a volume is frozen. Its zero value is open.
type gate struct {
	mu      sync.Mutex
	volumes map[string]traffic
}

// traffic counts what is under way on a volume.
type traffic struct{ changes, freezes int }

// poll is how often a closed gate is tried.
const poll = 2 * time.Millisecond

// add returns the new counts.
func (g *gate) add(volume string, more traffic) traffic {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.volumes == nil {
		g.volumes = map[string]traffic{}
	}
	now := traffic{g.volumes[volume].changes + more.changes, g.volumes[volume].freezes + more.freezes}
	if g.volumes[volume] = now; now == (traffic{}) {
		delete(g.volumes, volume)
	}
	return now
}

// enter counts a change, once the volume is not frozen.
func (g *gate) enter(ctx context.Context, volume string) error {
	for g.add(volume, traffic{changes: 1}).freezes > 0 {
		if g.add(volume, traffic{changes: -1}); !backoff.Sleep(ctx, poll) {
			return ctx.Err()
		}
	}
	return nil
}

// Freeze extends the freezing of pods to mounts, also those that begin meanwhile. They do not count as pods, for whose
// sake a slow snapshot is given up: no probe kills a mount, and its volume would never be copied.
func (g *gate) Freeze(pods shelf.Freeze) shelf.Freeze {
	return func(ctx context.Context, volume string) (func() error, bool, error) {
		open := sync.OnceFunc(func() { g.add(volume, traffic{freezes: -1}) })
		wait, cancel := context.WithTimeoutCause(ctx, grace, errors.New("the disk is too slow"))
		defer cancel()
		for now := g.add(volume, traffic{freezes: 1}); now.changes > 0; now = g.add(volume, traffic{}) {
			if !backoff.Sleep(wait, poll) {
				open()
				return nil, false, fmt.Errorf("wait for the write of a mount: %w", context.Cause(wait))
			}
		}
		thaw, any, err := pods(ctx, volume)
		if err != nil {
			open()
			return nil, false, err
		}
		return func() error { defer open(); return thaw() }, any, nil
	}
}
