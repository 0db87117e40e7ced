package session

import (
	"sync"
	"time"
)

// idle is how long captured volumes wait for the next read of their session. A backup asks for the next volume at once.
const idle = 5 * time.Minute

// Unread keeps the volumes that each session has captured and not read yet, between its reads. They are keyed by volume
// name. The zero value is ready for concurrent use.
type Unread[T any] struct {
	mu      sync.Mutex
	waiting map[string]waiting[T]
}

type waiting[T any] struct {
	volumes map[string]T
	expiry  *time.Timer
}

// Resume gives the caller the volumes of a session, until it calls [Unread.Suspend]. The map is never nil.
func (u *Unread[T]) Resume(id string) map[string]T {
	u.mu.Lock()
	defer u.mu.Unlock()
	was, found := u.waiting[id]
	if delete(u.waiting, id); found && was.expiry.Stop() {
		return was.volumes
	}
	return map[string]T{}
}

// Suspend keeps volumes for the next read of a session, and calls discard for each if no read comes.
func (u *Unread[T]) Suspend(id string, volumes map[string]T, discard func(T)) {
	if len(volumes) == 0 {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	var expiry *time.Timer
	expiry = time.AfterFunc(idle, func() {
		u.mu.Lock()
		if u.waiting[id].expiry == expiry {
			delete(u.waiting, id)
		}
		u.mu.Unlock()
		for _, volume := range volumes {
			discard(volume)
		}
	})
	if u.waiting == nil {
		u.waiting = map[string]waiting[T]{}
	}
	u.waiting[id] = waiting[T]{volumes, expiry}
}
