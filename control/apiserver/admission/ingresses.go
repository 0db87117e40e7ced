package admission

import (
	"context"
	"errors"
	"fmt"

	networkingv1beta1 "k8s.io/api/networking/v1beta1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/client-go/informers"
	networkinglisters "k8s.io/client-go/listers/networking/v1"
	"k8s.io/kubernetes/pkg/apis/networking"
	"k8s.io/utils/ptr"
)

// ingressWarningsName tells who writes an Ingress that it will not be served, where they look. It
// refuses nothing: charts bring Ingresses for many controllers.
const ingressWarningsName = "IngressWarnings"

type ingressWarnings struct {
	*admission.Handler
	classes  networkinglisters.IngressClassLister
	problems func(namespace string, annotations map[string]string) []string // may be nil
}

// SetExternalKubeInformerFactory shares the informer that DefaultIngressClass has.
func (p *ingressWarnings) SetExternalKubeInformerFactory(f informers.SharedInformerFactory) {
	p.classes = f.Networking().V1().IngressClasses().Lister()
}

// ValidateInitialization implements admission.InitializationValidator: who has none is given nothing.
func (p *ingressWarnings) ValidateInitialization() error {
	if p.classes == nil {
		return errors.New("no IngressClasses")
	}
	return nil
}

// Validate implements admission.ValidationInterface.
func (p *ingressWarnings) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	ing, ok := a.GetObject().(*networking.Ingress)
	if !ok || a.GetSubresource() != "" {
		return nil
	}
	if name := ptr.Deref(ing.Spec.IngressClassName, ing.Annotations[networkingv1beta1.AnnotationIngressClass]); name != "" {
		if _, err := p.classes.Get(name); apierrors.IsNotFound(err) {
			warning.AddWarning(ctx, "", fmt.Sprintf("there is no IngressClass %q: "+
				"this Ingress is not served until it exists; `kubectl get ingressclass` lists the classes", name))
		}
	}
	if p.problems != nil {
		for _, text := range p.problems(ing.Namespace, ing.Annotations) {
			warning.AddWarning(ctx, "", text)
		}
	}
	return nil
}
