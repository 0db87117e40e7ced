package direct

import (
	"sync"

	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/tools/cache"
)

// event tells a handler of one change.
type event func(cache.ResourceEventHandler)

// listener is the registration of a handler. It delivers events in order, in a goroutine that lives while there are any,
// so a handler that blocks holds up no other.
type listener struct {
	handler         cache.ResourceEventHandler
	name            string // of its informer
	synced, removed chan struct{}

	mu      sync.Mutex
	pending []event
	running bool
}

func newListener(h cache.ResourceEventHandler, name string) *listener {
	return &listener{handler: h, name: name, synced: make(chan struct{}), removed: make(chan struct{})}
}

func (l *listener) HasSynced() bool                     { return cache.IsDone(l) }
func (l *listener) HasSyncedChecker() cache.DoneChecker { return l }
func (l *listener) Name() string                        { return l.name }
func (l *listener) Done() <-chan struct{}               { return l.synced }

// endInitialList has l count as synced once its handler is through what was pushed so far.
func (l *listener) endInitialList() { l.push(func(cache.ResourceEventHandler) { close(l.synced) }) }

func (l *listener) push(events ...event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pending = append(l.pending, events...); !l.running {
		l.running = true
		go l.run()
	}
}

func (l *listener) run() {
	for batch := l.take(); batch != nil; batch = l.take() {
		for _, e := range batch {
			l.deliver(e)
		}
	}
}

// take returns the pending events. With nil, the caller has to end.
func (l *listener) take() []event {
	l.mu.Lock()
	defer l.mu.Unlock()
	batch := l.pending
	l.pending, l.running = nil, batch != nil
	return batch
}

func (l *listener) deliver(e event) {
	defer utilruntime.HandleCrash()
	select {
	case <-l.removed:
	default:
		e(l.handler)
	}
}
