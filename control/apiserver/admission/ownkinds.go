package admission

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/admission"
)

// ownKindsName validates the custom resources that Rookery defines itself, as far as a schema cannot.
const ownKindsName = "OwnKinds"

// Validators return what is wrong with a custom resource that fits its schema. old is nil at a creation.
type Validators map[schema.GroupResource]func(object, old map[string]any) field.ErrorList

// Normalizers rewrite a custom resource in place, before it is checked against its schema.
type Normalizers map[schema.GroupResource]func(object map[string]any)

type ownKinds struct {
	*admission.Handler
	validators  Validators
	normalizers Normalizers
}

// Admit implements admission.MutationInterface.
func (p *ownKinds) Admit(_ context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	normalize := p.normalizers[a.GetResource().GroupResource()]
	if object, ok := a.GetObject().(*unstructured.Unstructured); ok && normalize != nil {
		normalize(object.Object)
	}
	return nil
}

// Validate implements admission.ValidationInterface.
func (p *ownKinds) Validate(_ context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	validate := p.validators[a.GetResource().GroupResource()]
	object, ok := a.GetObject().(*unstructured.Unstructured)
	if !ok || validate == nil || a.GetSubresource() != "" {
		return nil
	}
	var old map[string]any
	if before, ok := a.GetOldObject().(*unstructured.Unstructured); ok {
		old = before.Object
	}
	if errs := validate(object.Object, old); len(errs) > 0 {
		return apierrors.NewInvalid(a.GetKind().GroupKind(), object.GetName(), errs)
	}
	return nil
}
