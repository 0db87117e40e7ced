// Package direct has the shared informers of the process, which read the API's registries without a request.
//
// One of client-go's encodes and decodes each change, and has ten goroutines, with two more and a buffer of 1,024 events
// for each handler. A leader has some fifty informers and 150 handlers, nearly all of them idle. Here an informer has
// three goroutines, and an idle handler none. Listing and watching are still client-go's reflector.
package direct

import (
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/informers/internalinterfaces"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/tools/cache"
)

// Source has the objects of all namespaces.
type Source interface {
	// Example returns an empty object of a resource, and false if that is not served.
	Example(schema.GroupVersionResource) (runtime.Object, bool)
	// Feed is asked when the informer of a type starts. It fails if that is not served.
	Feed(example runtime.Object) (Feed, error)
}

// Feed lists and watches one kind. Its objects belong to the caller.
type Feed interface {
	cache.ListerWatcher
	// Convert turns one of them into the informer's type, and may reuse its memory.
	Convert(runtime.Object) (runtime.Object, error)
}

// Factory makes informers of a Source. Their handlers get no resyncs. The factory within starts and stops them.
type Factory struct {
	informers.SharedInformerFactory
	Source Source
}

// InformerFor implements [informers.SharedInformerFactory]. It calls newFunc only for a type that client-go lacks.
func (f *Factory) InformerFor(obj runtime.Object, newFunc internalinterfaces.NewInformerFunc) cache.SharedIndexInformer {
	if _, _, err := scheme.Scheme.ObjectKinds(obj); err == nil {
		newFunc = func(kubernetes.Interface, time.Duration) cache.SharedIndexInformer { return newInformer(f.Source, obj) }
	}
	return f.SharedInformerFactory.InformerFor(obj, newFunc)
}

// ForResource implements [informers.SharedInformerFactory].
func (f *Factory) ForResource(resource schema.GroupVersionResource) (informers.GenericInformer, error) {
	example, ok := f.Source.Example(resource)
	if !ok {
		return nil, fmt.Errorf("no informer found for %v", resource)
	}
	f.InformerFor(example, nil) // which the factory within then finds
	return f.SharedInformerFactory.ForResource(resource)
}
