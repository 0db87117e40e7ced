package pools

import (
	"context"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume"
)

// gate counts who uses volumes, and lets nobody begin with one that is being moved.
type gate struct {
	mu     sync.Mutex
	users  map[string]int
	closed string
}

var errMoving = volume.UnderWay("the volume is being moved to another pool: `rookery pools` shows that")

func (g *gate) enter(name string) (leave func(), err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if name == g.closed && name != "" {
		return nil, errMoving
	}
	if g.users == nil {
		g.users = map[string]int{}
	}
	g.users[name]++
	return sync.OnceFunc(func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.users[name]--; g.users[name] == 0 {
			delete(g.users, name)
		}
	}), nil
}

// close closes the gate for a volume, in place of the last one; "": for none.
func (g *gate) close(name string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = name
}

// idle waits until nobody uses a volume, and tells whether that came in time.
func (g *gate) idle(ctx context.Context, name string, patience time.Duration) bool {
	for until := time.Now().Add(patience); ; {
		g.mu.Lock()
		users := g.users[name]
		g.mu.Unlock()
		if users == 0 || time.Now().After(until) || !backoff.Sleep(ctx, 50*time.Millisecond) {
			return users == 0
		}
	}
}
