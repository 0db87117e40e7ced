package controller

import (
	"context"
	"fmt"
	"strconv"

	definitionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	definitions "k8s.io/apiextensions-apiserver/pkg/client/clientset/clientset/typed/apiextensions/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

// serialAnnotation has the [Definition.Serial] of a stored definition.
const serialAnnotation = "rookery.io/definition-serial"

// Definition is the CustomResourceDefinition of a kind of Rookery's own.
type Definition struct {
	// Name is PLURAL.GROUP.
	Name string
	// Serial grows with each change. A leader replaces only a definition with a lower one: an older schema would prune
	// the fields that newer peers have written.
	Serial int
	YAML   string
}

// ensure creates the definition, or brings it up to date.
func (d Definition) ensure(ctx context.Context, crds definitions.CustomResourceDefinitionInterface) error {
	stored, err := crds.Get(ctx, d.Name, metav1.GetOptions{})
	missing := apierrors.IsNotFound(err)
	if err != nil && !missing {
		return fmt.Errorf("look for CustomResourceDefinition %s: %w", d.Name, err)
	}
	if missing {
		stored = &definitionsv1.CustomResourceDefinition{ObjectMeta: metav1.ObjectMeta{Name: d.Name}}
	} else if serial, err := strconv.Atoi(stored.Annotations[serialAnnotation]); err == nil && serial >= d.Serial {
		return nil
	}
	var own definitionsv1.CustomResourceDefinition
	if err := yaml.UnmarshalStrict([]byte(d.YAML), &own); err != nil {
		return fmt.Errorf("read CustomResourceDefinition %s: %w", d.Name, err)
	}
	stored.Spec = own.Spec
	metav1.SetMetaDataAnnotation(&stored.ObjectMeta, serialAnnotation, strconv.Itoa(d.Serial))
	if missing {
		_, err = crds.Create(ctx, stored, metav1.CreateOptions{})
	} else {
		_, err = crds.Update(ctx, stored, metav1.UpdateOptions{})
	}
	if err != nil {
		return fmt.Errorf("write CustomResourceDefinition %s: %w", d.Name, err)
	}
	return nil
}
