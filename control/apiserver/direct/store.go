package direct

import (
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/cache"
)

// store is where an informer's reflector writes. It changes the indexer, and tells the listeners.
type store struct {
	*informer
	feed Feed
}

func (s store) Add(obj any) error { return s.Update(obj) }

func (s store) Update(obj any) error {
	obj, key, err := s.convert(obj)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	old, _, err := s.indexer.GetByKey(key)
	if err == nil {
		err = s.indexer.Update(obj)
	}
	if err == nil {
		s.tell(changed(old, obj, false))
	}
	return err
}

func (s store) Delete(obj any) error {
	obj, _, err := s.convert(obj)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.indexer.Delete(obj); err != nil {
		return err
	}
	s.tell(deleted(obj))
	return nil
}

// Replace takes the first list, or one after changes were missed.
func (s store) Replace(list []any, version string) (err error) {
	keys := make([]string, len(list))
	for n := range list {
		if list[n], keys[n], err = s.convert(list[n]); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	before := map[string]any{}
	for _, key := range s.indexer.ListKeys() {
		if before[key], _, err = s.indexer.GetByKey(key); err != nil {
			return err
		}
	}
	if err := s.indexer.Replace(list, version); err != nil {
		return err
	}
	initial, changes := !s.HasSynced(), make([]event, len(list))
	for n, key := range keys {
		changes[n] = changed(before[key], list[n], initial)
		delete(before, key)
	}
	for key, last := range before {
		s.tell(deleted(cache.DeletedFinalStateUnknown{Key: key, Obj: last}))
	}
	s.tell(changes...)
	if initial {
		close(s.synced)
		for _, l := range s.listeners {
			l.endInitialList()
		}
	}
	return nil
}

// Bookmark moves on the version by which controllers tell that the cache has their writes.
func (s store) Bookmark(version string) error {
	s.indexer.Bookmark(version)
	return nil
}

// Resync is never called: the reflector has no period.
func (store) Resync() error { return nil }

func (s store) convert(obj any) (_ any, key string, err error) {
	if obj, err = s.feed.Convert(obj.(runtime.Object)); err == nil && s.transform != nil {
		obj, err = s.transform(obj)
	}
	if err == nil {
		key, err = cache.MetaNamespaceKeyFunc(obj)
	}
	return obj, key, err
}

// tell is called with the lock held.
func (s store) tell(events ...event) {
	for _, l := range s.listeners {
		l.push(events...)
	}
}

// changed is an addition if old is nil.
func changed(old, obj any, initial bool) event {
	if old == nil {
		return func(h cache.ResourceEventHandler) { h.OnAdd(obj, initial) }
	}
	return func(h cache.ResourceEventHandler) { h.OnUpdate(old, obj) }
}

func deleted(obj any) event { return func(h cache.ResourceEventHandler) { h.OnDelete(obj) } }
