package errands

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/api/reply"
)

// atOnce bounds the memory of the programs on a peer. One user has less, and so cannot keep all others waiting.
const atOnce, atOncePerUser = 4, 3

// turns counts the errands that run. The zero value is ready.
type turns struct {
	mu      sync.Mutex
	all     int
	perUser map[string]int
	freed   chan struct{} // closed when an errand ends
}

// take waits until the user may start an errand, and returns what has to be called at its end.
func (t *turns) take(ctx context.Context, user string, patience time.Duration) (done func(), _ error) {
	for late := time.After(patience); ; {
		freed := t.try(user)
		if freed == nil {
			return func() { t.release(user) }, nil
		}
		select {
		case <-freed:
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-late:
			return nil, reply.Errorf(http.StatusTooManyRequests,
				"this peer is busy with other Compose projects, and nothing was changed: try again later, or on another peer")
		}
	}
}

// try returns nil if it has taken a turn.
func (t *turns) try(user string) (freed <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.perUser == nil {
		t.perUser, t.freed = map[string]int{}, make(chan struct{})
	}
	if t.all >= atOnce || t.perUser[user] >= atOncePerUser {
		return t.freed
	}
	t.all++
	t.perUser[user]++
	return nil
}

func (t *turns) release(user string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.all--
	if t.perUser[user]--; t.perUser[user] == 0 {
		delete(t.perUser, user)
	}
	close(t.freed)
	t.freed = make(chan struct{})
}
