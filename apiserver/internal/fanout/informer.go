package fanout

import (
	"errors"
	"slices"
	"sync"
	"time"

	"k8s.io/client-go/tools/cache"
)

type registration = cache.ResourceEventHandlerRegistration

// informer is the one handler that the informer within sees, from the first listener on.
type informer struct {
	cache.SharedIndexInformer

	mu        sync.Mutex
	upstream  registration             // nil: there was no listener yet
	told      map[cache.ObjectName]any // the objects as the listeners know them; the cache may be ahead
	listeners []*listener
}

func (i *informer) AddEventHandler(h cache.ResourceEventHandler) (registration, error) {
	// Not under mu: an informer that stops holds its own locks until tell has returned.
	if i.IsStopped() {
		return nil, errors.New("the informer has stopped")
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.upstream == nil {
		upstream, err := i.SharedIndexInformer.AddEventHandler(i)
		if err != nil {
			return nil, err
		}
		i.upstream, i.told = upstream, map[cache.ObjectName]any{}
	}
	l := newListener(h, i.upstream.HasSyncedChecker())
	for _, obj := range i.told {
		l.push(func(h cache.ResourceEventHandler) { h.OnAdd(obj, true) })
	}
	i.listeners = append(i.listeners, l)
	go l.awaitSync()
	return l, nil
}

func (i *informer) AddEventHandlerWithResyncPeriod(h cache.ResourceEventHandler, _ time.Duration) (registration, error) {
	return i.AddEventHandler(h)
}

func (i *informer) AddEventHandlerWithOptions(h cache.ResourceEventHandler, _ cache.HandlerOptions) (registration, error) {
	return i.AddEventHandler(h)
}

func (i *informer) RemoveEventHandler(handle registration) error {
	l, ok := handle.(*listener)
	if !ok {
		return i.SharedIndexInformer.RemoveEventHandler(handle)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if at := slices.Index(i.listeners, l); at >= 0 {
		i.listeners = slices.Delete(i.listeners, at, at+1)
		close(l.removed)
	}
	return nil
}

func (i *informer) OnAdd(obj any, initial bool) {
	i.tell(obj, true, func(h cache.ResourceEventHandler) { h.OnAdd(obj, initial) })
}

func (i *informer) OnUpdate(old, obj any) {
	i.tell(obj, true, func(h cache.ResourceEventHandler) { h.OnUpdate(old, obj) })
}

func (i *informer) OnDelete(obj any) {
	i.tell(obj, false, func(h cache.ResourceEventHandler) { h.OnDelete(obj) })
}

func (i *informer) tell(obj any, exists bool, e event) {
	name, _ := cache.DeletionHandlingObjectToName(obj) // what has no name does not get into the cache
	i.mu.Lock()
	defer i.mu.Unlock()
	if exists {
		i.told[name] = obj
	} else {
		delete(i.told, name)
	}
	for _, l := range i.listeners {
		l.push(e)
	}
}
