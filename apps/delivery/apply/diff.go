package apply

import (
	"cmp"
	"fmt"

	"github.com/pmezard/go-difflib/difflib"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// diff is a unified diff of two states of an object, of which one may be nil.
func diff(before, after *object) (string, error) {
	name := itemOf(cmp.Or(after, before)).String()
	old, err := shown(before, nil)
	if err != nil {
		return "", err
	}
	next, err := shown(after, before)
	if err != nil {
		return "", err
	}
	return difflib.GetUnifiedDiffString(difflib.UnifiedDiff{A: old, B: next, FromFile: name, ToFile: name, Context: 3})
}

// shown is an object as lines of YAML. A Secret's values only say whether they differ from those before.
func shown(o, before *object) ([]string, error) {
	if o == nil {
		return nil, nil
	}
	o = essence(o)
	unstructured.RemoveNestedField(o.Object, "metadata", "annotations", corev1.LastAppliedConfigAnnotation)
	if releaseOf(o) == "" {
		unstructured.RemoveNestedField(o.Object, "metadata", "annotations", delivery.ReleaseAnnotation)
	}
	if annotations, _ := field(o, "metadata", "annotations").(map[string]any); len(annotations) == 0 {
		unstructured.RemoveNestedField(o.Object, "metadata", "annotations")
	}
	if kindOf(o) == kindSecret {
		hide(o, before, "data")
		hide(o, before, "stringData")
	}
	lines, err := yaml.Marshal(o.Object)
	if err != nil {
		return nil, fmt.Errorf("show the difference: %w", err)
	}
	return difflib.SplitLines(string(lines[:len(lines)-1])), nil
}

func hide(secret, before *object, name string) {
	values, isMap := secret.Object[name].(map[string]any)
	if !isMap {
		delete(secret.Object, name)
	}
	for key, value := range values {
		values[key] = "(hidden)"
		if before != nil && field(before, name, key) != nil && text(before, name, key) != fmt.Sprint(value) {
			values[key] = "(hidden, changed)"
		}
	}
}
