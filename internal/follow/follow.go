// Package follow keeps something equal to what the API's objects say: [Watch] tells of their
// changes, and a [Loop] applies them, many at a time, and again until that has succeeded.
package follow

import (
	"context"
	"fmt"
	"log/slog"

	"k8s.io/client-go/tools/cache"
)

// Handlers are called with the objects of informers.
type Handlers map[cache.SharedIndexInformer]cache.ResourceEventHandler

// Each is a handler that calls f with every object that is new, changed or deleted, as it is
// or was last.
func Each(f func(obj any)) cache.ResourceEventHandler {
	return cache.ResourceEventHandlerFuncs{AddFunc: f, UpdateFunc: func(_, obj any) { f(obj) }, DeleteFunc: func(obj any) { f(Last(obj)) }}
}

// Last is what a handler's DeleteFunc was given, without the wrapping that it has where the
// deletion itself was missed.
func Last(obj any) any {
	if gone, ok := obj.(cache.DeletedFinalStateUnknown); ok {
		return gone.Obj
	}
	return obj
}

// Watch adds the handlers, and waits until each has heard of all objects that there are, or ctx
// ends, which is no error: whoever acts on half a list takes away what belongs to the other half.
// The informers are started by somebody else. stop, which is never nil, takes the handlers away again.
func Watch(ctx context.Context, log *slog.Logger, handlers Handlers) (stop func(), err error) {
	var added []func() error
	stop = func() {
		for _, remove := range added {
			if err := remove(); err != nil {
				log.Warn("handler could not be removed", "err", err)
			}
		}
	}
	var synced []cache.InformerSynced
	for informer, handler := range handlers {
		handle, err := informer.AddEventHandler(handler)
		if err != nil && ctx.Err() != nil { // the informer has ended with it
			return stop, nil
		} else if err != nil {
			return stop, fmt.Errorf("watch objects: %w", err)
		}
		added = append(added, func() error { return informer.RemoveEventHandler(handle) })
		synced = append(synced, handle.HasSynced)
	}
	cache.WaitForCacheSync(ctx.Done(), synced...)
	return stop, nil
}
