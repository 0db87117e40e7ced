// Package fanout lets the event handlers of an informer share one registration. client-go gives each a buffer of 1,024
// events and two goroutines for life, and a leader has some 150 handlers, nearly all of them idle. Here an idle handler
// has neither. Package apiserver wraps the informer factory of the process with it.
package fanout

import (
	"sync"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/informers/internalinterfaces"
	"k8s.io/client-go/tools/cache"
)

// Factory wraps the informers that InformerFor and ForResource return, which is how a leader's controllers get theirs.
// Their handlers get no resyncs, and have to be removed. The group accessors, such as Core, return plain informers.
type Factory struct {
	informers.SharedInformerFactory
	wrapped sync.Map // *informer by its store: client-go hands out one informer in ever new wrappers
}

// InformerFor implements [informers.SharedInformerFactory].
func (f *Factory) InformerFor(obj runtime.Object, newFunc internalinterfaces.NewInformerFunc) cache.SharedIndexInformer {
	return f.wrap(f.SharedInformerFactory.InformerFor(obj, newFunc))
}

// ForResource implements [informers.SharedInformerFactory].
func (f *Factory) ForResource(resource schema.GroupVersionResource) (informers.GenericInformer, error) {
	plain, err := f.SharedInformerFactory.ForResource(resource)
	if err != nil {
		return nil, err
	}
	return generic{plain, f.wrap(plain.Informer())}, nil
}

func (f *Factory) wrap(plain cache.SharedIndexInformer) *informer {
	i, ok := f.wrapped.Load(plain.GetStore())
	if !ok {
		i, _ = f.wrapped.LoadOrStore(plain.GetStore(), &informer{SharedIndexInformer: plain})
	}
	return i.(*informer)
}

type generic struct {
	informers.GenericInformer
	informer *informer
}

func (g generic) Informer() cache.SharedIndexInformer { return g.informer }
