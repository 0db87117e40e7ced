package controller

import (
	"context"
	"slices"
	"sync"
	"time"
)

// owns is [fence.Config.Owns].
func (m *machine) owns(_ context.Context, uid string) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, pod := range m.peer.seen.pods {
		if string(pod.UID) == uid {
			return pod.DeletionTimestamp == nil, nil
		}
	}
	return false, nil
}

// silence is [fence.Config.Silence]. Every third cluster does without, since safety must not rest on it.
func (m *machine) silence() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	heard := func(other *machine) bool { return other != m && other.daemon.runs() && other.line(m) }
	if m.seed%3 == 0 || slices.ContainsFunc(m.machines, heard) {
		return 0
	}
	return time.Hour
}

// restartInOrder ends the daemon as SIGTERM does, and starts it again later.
func (m *machine) restartInOrder(after time.Duration) {
	m.mu.Lock()
	daemon, lease, endLease := m.daemon, m.lease, m.endLease
	m.tell("%s: the daemon is told to end", m.name)
	m.mu.Unlock()
	var ending sync.WaitGroup
	ending.Go(func() {
		endLease()
		lease.Restart(daemon.ctx, time.Second)
		m.restart(after)
	})
	ending.Wait()
	if over := time.Now().Add(after + 10*time.Second); over.After(m.restarted) {
		m.restarted = over
	}
}

// restarts is [fence.Restarts] of the daemon that started at a time.
type restarts struct {
	*machine
	started time.Time
}

func (r restarts) Started() bool { return time.Since(r.started) > 3*time.Second }

func (r restarts) Begin(ctx context.Context, long bool) (bool, error) {
	return long, r.txn(ctx, 0, func(next *state) error {
		if long {
			next.restarts[r.name] = next.revision
		}
		return nil
	})
}

func (r restarts) End(ctx context.Context) error {
	r.mu.Lock()
	seen := r.peer.seen.restarts[r.name]
	r.mu.Unlock()
	if seen == 0 {
		return nil
	}
	return r.txn(ctx, 0, func(next *state) error {
		if next.restarts[r.name] == seen {
			delete(next.restarts, r.name)
		}
		return nil
	})
}
