package direct

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/tools/cache"
)

type registration = cache.ResourceEventHandlerRegistration

// errShared refuses what would change an informer for all its users.
var errShared = errors.New("the whole process shares this informer: make one of your own")

// informer is a [cache.SharedIndexInformer], and its own [cache.DoneChecker].
type informer struct {
	source  Source
	example runtime.Object
	indexer cache.Indexer
	synced  chan struct{} // closed when the first list is in the indexer, and pushed to the listeners

	mu               sync.Mutex // also held from a change of the indexer until the listeners have its event
	listeners        []*listener
	started, stopped bool
}

func newInformer(source Source, example runtime.Object) *informer {
	byNamespace := cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc}
	return &informer{
		source: source, example: example, synced: make(chan struct{}),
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
	cache.NewReflectorWithOptions(feed, nil, store{i, feed}, options).RunWithContext(ctx)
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

func (*informer) SetTransform(cache.TransformFunc) error             { return errShared }
func (*informer) SetWatchErrorHandler(cache.WatchErrorHandler) error { return errShared }

func (*informer) SetWatchErrorHandlerWithContext(cache.WatchErrorHandlerWithContext) error {
	return errShared
}

// controller runs nothing, like client-go's: the garbage collector would end the informer with its term.
type controller struct{ *informer }

func (controller) Run(<-chan struct{})            {}
func (controller) RunWithContext(context.Context) {}
