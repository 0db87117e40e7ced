package scheduler

import (
	"context"
	gosync "sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/cache"
)

// linger is how long the scheduler stays after the last pod has found its peer: the next one of an update is about to come.
const linger = 30 * time.Second

// demand knows whether pods wait for a peer. It is a handler of the pods' informer.
type demand struct {
	changed chan struct{} // has a value after waiting has changed

	mu      gosync.Mutex
	waiting sets.Set[cache.ObjectName]
}

func newDemand() *demand {
	return &demand{changed: make(chan struct{}, 1), waiting: sets.New[cache.ObjectName]()}
}

func (d *demand) OnAdd(obj any, _ bool) {
	pod := obj.(*corev1.Pod)
	d.set(cache.MetaObjectToName(pod), pod.Spec.NodeName == "")
}

func (d *demand) OnUpdate(_, obj any) { d.OnAdd(obj, false) }

func (d *demand) OnDelete(obj any) {
	if name, err := cache.DeletionHandlingObjectToName(obj); err == nil { // every pod has a name
		d.set(name, false)
	}
}

func (d *demand) set(pod cache.ObjectName, waits bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case waits == d.waiting.Has(pod):
		return
	case waits:
		d.waiting.Insert(pod)
	default:
		d.waiting.Delete(pod)
	}
	select {
	case d.changed <- struct{}{}:
	default:
	}
}

func (d *demand) exists() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.waiting.Len() > 0
}

// serve calls schedule at once, ends its context when no pod has waited for [linger], and calls it again when one does.
// Calls do not overlap. It returns when ctx ends or schedule fails.
func (d *demand) serve(ctx context.Context, schedule func(context.Context) error) error {
	for ctx.Err() == nil {
		needed, end := context.WithCancel(ctx)
		failed := make(chan error, 1)
		go func() {
			defer end()
			failed <- schedule(needed)
		}()
		d.awaitNone(needed)
		end()
		if err := <-failed; err != nil {
			return err
		}
		d.awaitSome(ctx)
	}
	return nil
}

// awaitSome blocks until a pod waits, or ctx ends.
func (d *demand) awaitSome(ctx context.Context) {
	for !d.exists() {
		select {
		case <-ctx.Done():
			return
		case <-d.changed:
		}
	}
}

// awaitNone blocks until no pod has waited for [linger], or ctx ends.
func (d *demand) awaitNone(ctx context.Context) {
	for {
		var over <-chan time.Time
		if !d.exists() {
			over = time.After(linger)
		}
		select {
		case <-ctx.Done():
			return
		case <-over:
			return
		case <-d.changed:
		}
	}
}
