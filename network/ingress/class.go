package ingress

import (
	"fmt"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	networkingv1beta1 "k8s.io/api/networking/v1beta1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/network/ingress/annotations"
)

// Unserved says why nobody serves an Ingress, as far as it and the classes tell. "": somebody does.
func Unserved(ing *networkingv1.Ingress, classes []*networkingv1.IngressClass) string {
	name := classOf(ing)
	const hint = " (`rookery get ingressclass` lists the classes)"
	known := func(c *networkingv1.IngressClass) bool {
		return c.Name == name || name == "" && c.Annotations[networkingv1.AnnotationIsDefaultIngressClass] == "true"
	}
	switch {
	case !slices.ContainsFunc(classes, known) && name == "":
		return "it names no class, and none is the default one" + hint
	case !slices.ContainsFunc(classes, known):
		return fmt.Sprintf("there is no IngressClass %q", name) + hint
	case !ours(ing, classes):
		return ""
	}
	if o, errs := parseOptions(ing, options{}); o.guard.refused {
		return errs[0].Error()
	}
	return ""
}

// Problems says what of its annotations keeps an Ingress of this namespace from being served, or has no effect.
func Problems(namespace string, given map[string]string) (all []string) {
	_, errs := parseOptions(&networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Annotations: given}}, options{})
	for _, err := range append(errs, annotations.Unserved(namespace, given)...) {
		all = append(all, err.Error())
	}
	if text := annotations.CertManager(given); text != "" {
		all = append(all, text)
	}
	return all
}

// refusal says what becomes of an Ingress that is protected by what cannot be honoured.
func refusal(err error) error {
	return fmt.Errorf("%w; all requests are refused until it is corrected or removed", err)
}

// classOf is the name of an Ingress's class, by its field or else the annotation from before there was one; "": the default one.
func classOf(ing *networkingv1.Ingress) string {
	if ing.Spec.IngressClassName != nil {
		return *ing.Spec.IngressClassName
	}
	return ing.Annotations[networkingv1beta1.AnnotationIngressClass]
}

// ours tells whether an Ingress is this controller's: it names a class of it, or none and
// the default class is one of it.
func ours(ing *networkingv1.Ingress, classes []*networkingv1.IngressClass) bool {
	name := classOf(ing)
	for _, c := range classes {
		if c.Spec.Controller != ControllerName {
			continue
		}
		if name == c.Name || name == "" && c.Annotations[networkingv1.AnnotationIsDefaultIngressClass] == "true" {
			return true
		}
	}
	return false
}
