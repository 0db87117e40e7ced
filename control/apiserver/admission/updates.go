package admission

import (
	"context"
	"maps"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/kubernetes/pkg/apis/apps"
)

// updateWayName refuses Deployments whose annotations about updates cannot be read, where the user sees it: the next
// change of the template would go out in another way than they think.
const updateWayName = "UpdateWay"

type updateWay struct {
	*admission.Handler
	problem func(annotations map[string]string) error // may be nil
}

// Validate implements admission.ValidationInterface. What is stored already may be written again.
func (p *updateWay) Validate(_ context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	d, ok := a.GetObject().(*apps.Deployment)
	if !ok || a.GetSubresource() != "" || p.problem == nil {
		return nil
	}
	if old, ok := a.GetOldObject().(*apps.Deployment); ok && maps.Equal(old.Annotations, d.Annotations) {
		return nil
	}
	if err := p.problem(d.Annotations); err != nil {
		return apierrors.NewInvalid(a.GetKind().GroupKind(), a.GetName(), field.ErrorList{field.Invalid(field.NewPath("metadata", "annotations"), field.OmitValueType{}, err.Error())})
	}
	return nil
}
