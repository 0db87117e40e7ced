package admission

import (
	"context"
	"maps"
	"reflect"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/kubernetes/pkg/apis/core"
)

// settingsName refuses a ConfigMap with settings of Rookery's own that cannot be read. A running peer would go on with
// the ones before, and be without any after the next power cut.
const settingsName = "Settings"

type settings struct {
	*admission.Handler
	problem func(namespace, name string, data map[string]string) error // may be nil
}

// Validate implements admission.ValidationInterface. What is stored already may be written again.
func (p *settings) Validate(_ context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	c, ok := a.GetObject().(*core.ConfigMap)
	if !ok || p.problem == nil {
		return nil
	}
	if old, ok := a.GetOldObject().(*core.ConfigMap); ok && maps.Equal(old.Data, c.Data) && reflect.DeepEqual(old.BinaryData, c.BinaryData) {
		return nil
	}
	data := map[string]string{}
	maps.Copy(data, c.Data)
	for key, value := range c.BinaryData {
		data[key] = string(value)
	}
	if err := p.problem(a.GetNamespace(), c.Name, data); err != nil {
		invalid := field.Invalid(field.NewPath("data"), field.OmitValueType{}, err.Error())
		return apierrors.NewInvalid(a.GetKind().GroupKind(), c.Name, field.ErrorList{invalid})
	}
	return nil
}
