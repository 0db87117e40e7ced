package direct

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"
)

type registration = cache.ResourceEventHandlerRegistration

// informer is a [cache.SharedIndexInformer], and its own [cache.DoneChecker].
type informer struct {
	source  Source
	example runtime.Object
	indexer cache.Indexer
	synced  chan struct{} // closed when the first list is in the indexer, and pushed to the listeners

	// These do not change after the start.
	transform cache.TransformFunc // may be nil
	failed    cache.WatchErrorHandlerWithContext

	mu               sync.Mutex // also held from a change of the indexer until the listeners have its event
	listeners        []*listener
	started, stopped bool
}

func newInformer(source Source, example runtime.Object) *informer {
	byNamespace := cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc}
	return &informer{
		source: source, example: example, synced: make(chan struct{}), failed: cache.DefaultWatchErrorHandler,
		indexer: cache.NewIndexer(cache.DeletionHandlingMetaNamespaceKeyFunc, byNamespace),
	}
}

func (i *informer) Run(stop <-chan struct{}) { i.RunWithContext(wait.ContextForChannel(stop)) }

// RunWithContext returns at once if the informer has been started before.
func (i *informer) RunWithContext(ctx context.Context) {
	i.mu.Lock()
	again := i.started
	i.started = true
	i.mu.Unlock()
	if again {
		return
	}
	defer i.stop()
	feed, err := i.source.Feed(i.example)
	if err != nil {
		utilruntime.HandleErrorWithContext(ctx, err, "an informer will never sync", "informer", i.Name())
		return
	}
	options := cache.ReflectorOptions{Name: i.Name(), TypeDescription: i.Name()}
	reflector := cache.NewReflectorWithOptions(feed, nil, store{i, feed}, options)
	// The reflector's own loop takes no error handler from outside its package. This has the same backoff.
	retry := wait.Backoff{Duration: 800 * time.Millisecond, Cap: 30 * time.Second, Steps: math.MaxInt32, Factor: 2, Jitter: 1}
	_ = retry.DelayWithReset(clock.RealClock{}, 2*time.Minute).Until(ctx, true, true, func(ctx context.Context) (bool, error) {
		if err := reflector.ListAndWatchWithContext(ctx); err != nil {
			i.failed(ctx, reflector, err)
		}
		return false, nil
	}) // it ends only with ctx
}

func (i *informer) stop() {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, l := range i.listeners {
		close(l.removed)
	}
	i.listeners, i.stopped = nil, true
}

func (i *informer) IsStopped() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.stopped
}

func (i *informer) AddEventHandler(h cache.ResourceEventHandler) (registration, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.stopped {
		return nil, fmt.Errorf("the informer of %s has stopped", i.Name())
	}
	l := newListener(h, i.Name())
	for _, obj := range i.indexer.List() {
		l.push(changed(nil, obj, true))
	}
	if i.HasSynced() {
		l.endInitialList()
	}
	i.listeners = append(i.listeners, l)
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
		return fmt.Errorf("%T is no registration of this informer", handle)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if at := slices.Index(i.listeners, l); at >= 0 {
		i.listeners = slices.Delete(i.listeners, at, at+1)
		close(l.removed)
	}
	return nil
}

func (i *informer) Name() string                          { return fmt.Sprintf("%T", i.example) }
func (i *informer) Done() <-chan struct{}                 { return i.synced }
func (i *informer) HasSynced() bool                       { return cache.IsDone(i) }
func (i *informer) HasSyncedChecker() cache.DoneChecker   { return i }
func (i *informer) LastSyncResourceVersion() string       { return i.indexer.LastStoreSyncResourceVersion() }
func (i *informer) GetController() cache.Controller       { return controller{i} }
func (i *informer) GetStore() cache.Store                 { return i.indexer }
func (i *informer) GetIndexer() cache.Indexer             { return i.indexer }
func (i *informer) AddIndexers(more cache.Indexers) error { return i.indexer.AddIndexers(more) }

func (i *informer) SetTransform(f cache.TransformFunc) error {
	return i.configure(func() { i.transform = f })
}

func (i *informer) SetWatchErrorHandler(h cache.WatchErrorHandler) error {
	return i.SetWatchErrorHandlerWithContext(func(_ context.Context, r *cache.Reflector, err error) { h(r, err) })
}

func (i *informer) SetWatchErrorHandlerWithContext(h cache.WatchErrorHandlerWithContext) error {
	return i.configure(func() { i.failed = h })
}

// configure calls set unless the informer has started.
func (i *informer) configure(set func()) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.started {
		return fmt.Errorf("the informer of %s has already started", i.Name())
	}
	set()
	return nil
}

// controller runs nothing, like client-go's: the garbage collector would end the informer with its term.
type controller struct{ *informer }

func (controller) Run(<-chan struct{})            {}
func (controller) RunWithContext(context.Context) {}
