// Package liveness has gossip's word on which peers live, in a form that can be asked for every packet rule and DNS
// answer, and wakes those who depend on it.
package liveness

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rundigitalplatform/rookery/cluster"
)

// Unheard is how long a peer that gossip has not met since this daemon started
// counts as alive: 3 s, in which a restarted daemon has met all that live. After
// that a cold-booted island balances to what it can reach.
const Unheard = 3 * time.Second

// Gossip is who is met. [cluster.Members] is one.
type Gossip interface {
	Snapshot() []cluster.Member
	Subscribe() (wake <-chan struct{}, cancel func())
}

// Tracker knows which peers are dead. Its methods may be called concurrently.
type Tracker struct {
	self    string
	members Gossip
	started time.Time
	dead    atomic.Pointer[map[string]bool]
	// lost are the dead that are not restarting. They stay lost until they live.
	lost     atomic.Pointer[map[string]bool]
	restarts Restarts

	mu      sync.Mutex
	wakeups []chan struct{}
}

// New returns the tracker of the peer self. All peers are alive until it runs.
func New(self string, members Gossip) *Tracker {
	l := &Tracker{self: self, members: members, started: time.Now()}
	l.dead.Store(&map[string]bool{})
	l.lost.Store(&map[string]bool{})
	return l
}

// Alive does not block. A name that was never heard of is alive: a Node may be there before gossip is.
func (l *Tracker) Alive(name string) bool { return !(*l.dead.Load())[name] }

// Subscribe returns a channel that gets a value when answers of Alive change.
func (l *Tracker) Subscribe() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	ch := make(chan struct{}, 1)
	l.wakeups = append(l.wakeups, ch)
	return ch
}

// Unsubscribe ends what Subscribe began.
func (l *Tracker) Unsubscribe(ch <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wakeups = slices.DeleteFunc(l.wakeups, func(have chan struct{}) bool { return have == ch })
}

// Run follows gossip until ctx ends.
func (l *Tracker) Run(ctx context.Context) error {
	wake, cancel := l.members.Subscribe()
	defer cancel()
	settled := time.After(Unheard)
	for news := true; ; {
		var look <-chan time.Time
		if restarting := l.update(news); restarting {
			look = time.After(restartLook)
		}
		news = true
		select {
		case <-ctx.Done():
			return nil
		case <-wake:
		case <-settled:
		case <-look:
			news = false
		}
	}
}

// update wakes the subscribers if there is news of gossip, or a restart has failed.
func (l *Tracker) update(news bool) (restarting bool) {
	dead, lost, failed := map[string]bool{}, map[string]bool{}, false
	for _, m := range l.members.Snapshot() {
		switch {
		case m.Name == l.self || m.State.Up():
		case m.State == cluster.StateUnknown && time.Since(l.started) < Unheard:
		case l.Restarting(m):
			dead[m.Name], restarting = true, true
		default:
			dead[m.Name], lost[m.Name] = true, true
			failed = failed || !l.Alive(m.Name) && l.Pods().Alive(m.Name)
		}
	}
	l.dead.Store(&dead)
	l.lost.Store(&lost)
	if failed {
		l.restarts.Failed()
	}
	if news || failed {
		l.Wake()
	}
	return restarting
}

// Wake has every subscriber look again.
func (l *Tracker) Wake() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, ch := range l.wakeups {
		select {
		case ch <- struct{}{}:
		default:
		}
	}
}
