package kubestore

import (
	"reflect"

	"k8s.io/apimachinery/pkg/api/resource"
)

// formatQuantities has each quantity in v cache its text. Encoding does that too, which in a shared object is a data
// race. A quantity that is a map's value is encoded from a copy, and unstructured objects have none.
func formatQuantities(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		formatQuantities(v.Elem())
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[resource.Quantity]() && v.CanAddr() {
			_ = v.Addr().Interface().(*resource.Quantity).String()
			return
		}
		for i := range v.NumField() {
			if field := v.Field(i); field.CanInterface() {
				formatQuantities(field)
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Struct {
			for i := range v.Len() {
				formatQuantities(v.Index(i))
			}
		}
	case reflect.Map:
		if of := v.Type().Elem(); of.Kind() == reflect.Struct && of != reflect.TypeFor[resource.Quantity]() {
			for _, value := range v.Seq2() {
				formatQuantities(value)
			}
		}
	}
}
