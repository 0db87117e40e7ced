package apiserver

import (
	"reflect"

	genericregistry "k8s.io/apiserver/pkg/registry/generic/registry"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/kubernetes/pkg/printers"
	printerstorage "k8s.io/kubernetes/pkg/printers/storage"
)

// tables are what prints the kinds of Kubernetes for `kubectl get`. Upstream makes them for all kinds in each registry: 2.6 MB on
// every peer, where one set is enough.
type tables struct {
	shared *printers.HumanReadableGenerator
}

// share gives registry, and its subresources, the printers of the first one.
func (t *tables) share(registry rest.Storage) {
	v := reflect.Indirect(reflect.ValueOf(registry))
	if v.Kind() != reflect.Struct {
		return
	}
	field := v.FieldByName("Store") // embedded, as in all of upstream's
	if !field.IsValid() {
		return
	}
	store, ok := field.Interface().(*genericregistry.Store)
	if !ok {
		return
	}
	convertor, ok := store.TableConvertor.(printerstorage.TableConvertor)
	if !ok {
		return // it prints name and age
	}
	own, ok := convertor.TableGenerator.(*printers.HumanReadableGenerator)
	if !ok {
		return
	}
	if t.shared == nil {
		t.shared = own
	}
	*own = *t.shared // subresources have the same pointer, in copies of the store that nobody else can reach
}
