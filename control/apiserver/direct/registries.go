package direct

import (
	"context"
	"fmt"
	"reflect"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/control/apiserver/kubestore"
)

// Registries are the [Source] of an API server. All are added before the first informer starts.
type Registries struct {
	// Scheme converts their internal types to the served ones.
	Scheme *runtime.Scheme
	served []served
}

type registry interface {
	rest.Lister
	rest.Watcher
}

// served is a registry in one version.
type served struct {
	registry
	resource schema.GroupVersionResource
	example  runtime.Object
}

// Add notes the registry of a resource. It passes over one that cannot be watched.
func (r *Registries) Add(resource schema.GroupVersionResource, storage rest.Storage) error {
	watchable, ok := storage.(registry)
	if !ok {
		return nil
	}
	example, err := r.Scheme.ConvertToVersion(storage.New(), resource.GroupVersion())
	if err != nil {
		return fmt.Errorf("find the type of %v: %w", resource, err)
	}
	r.served = append(r.served, served{watchable, resource, example})
	return nil
}

// Example implements [Source].
func (r *Registries) Example(resource schema.GroupVersionResource) (runtime.Object, bool) {
	for _, s := range r.served {
		if s.resource == resource {
			return s.example, true
		}
	}
	return nil, false
}

// Feed implements [Source].
func (r *Registries) Feed(example runtime.Object) (Feed, error) {
	for _, s := range r.served {
		if reflect.TypeOf(s.example) == reflect.TypeOf(example) {
			both := &cache.ListWatch{ListWithContextFunc: call(s.List), WatchFuncWithContext: call(s.Watch)}
			return feed{both, r.Scheme, s.resource.GroupVersion()}, nil
		}
	}
	return nil, fmt.Errorf("%T is not served", example)
}

// call adapts a registry's verb to a reflector. A watch has no connection that could hang, and so no timeout.
func call[T any](verb func(context.Context, *internalversion.ListOptions) (T, error)) func(context.Context, metav1.ListOptions) (T, error) {
	return func(ctx context.Context, asked metav1.ListOptions) (none T, _ error) {
		var options internalversion.ListOptions
		if err := internalversion.Convert_v1_ListOptions_To_internalversion_ListOptions(&asked, &options, nil); err != nil {
			return none, err
		}
		return verb(kubestore.Private(kubestore.Unbroken(ctx)), &options)
	}
}

type feed struct {
	*cache.ListWatch
	scheme  *runtime.Scheme
	version schema.GroupVersion
}

func (f feed) Convert(internal runtime.Object) (runtime.Object, error) {
	obj, err := f.scheme.UnsafeConvertToVersion(internal, f.version)
	if err != nil {
		return nil, err
	}
	// Objects are compared with those of typed clients, which name no kinds and have no empty maps.
	obj.GetObjectKind().SetGroupVersionKind(schema.GroupVersionKind{})
	if m := obj.(metav1.Object); len(m.GetAnnotations()) == 0 {
		m.SetAnnotations(nil)
	}
	if set, ok := obj.(*appsv1.StatefulSet); ok {
		for i := range set.Spec.VolumeClaimTemplates {
			set.Spec.VolumeClaimTemplates[i].TypeMeta = metav1.TypeMeta{}
		}
	}
	return obj, nil
}
