package consoleapi

import (
	"context"
	"sync"
	"time"
)

// sharedFor is how long one answer serves all who ask. Each costs a question to every peer, which no number of users,
// namespaces and tabs may multiply.
const sharedFor = 2 * time.Second

// shared is an answer that is fetched once for all, and forgotten after [sharedFor]. The zero value is ready.
type shared[T any] struct {
	mu     sync.Mutex
	latest *fetched[T]
}

type fetched[T any] struct {
	done  chan struct{} // closed when the rest is set
	value T
	err   error
}

// get returns what must not be changed. fetch has to end by itself: it goes on for the others when ctx ends.
func (s *shared[T]) get(ctx context.Context, fetch func(context.Context) (T, error)) (none T, _ error) {
	s.mu.Lock()
	f, first := s.latest, s.latest == nil
	if first {
		f = &fetched[T]{done: make(chan struct{})}
		s.latest = f
	}
	s.mu.Unlock()
	if first {
		defer time.AfterFunc(sharedFor, s.forget)
		defer close(f.done)
		f.value, f.err = fetch(context.WithoutCancel(ctx))
		return f.value, f.err
	}
	select {
	case <-f.done:
		return f.value, f.err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

func (s *shared[T]) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.latest = nil
}
