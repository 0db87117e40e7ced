package controller

import (
	"testing"

	"k8s.io/apiextensions-apiserver/pkg/client/clientset/clientset/fake"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestOnlyANewerDefinitionReplacesTheStoredOne(t *testing.T) {
	crds := fake.NewSimpleClientset().ApiextensionsV1().CustomResourceDefinitions()
	for _, step := range []struct {
		serial     int
		kind, want string
	}{{2, "Two", "Two"}, {1, "One", "Two"}, {2, "Again", "Two"}, {10, "Ten", "Ten"}} {
		d := Definition{Name: "things.example.com", Serial: step.serial, YAML: "spec: {names: {kind: " + step.kind + "}}"}
		if err := d.ensure(t.Context(), crds); err != nil {
			t.Fatal(err)
		}
		if stored, err := crds.Get(t.Context(), d.Name, metav1.GetOptions{}); err != nil || stored.Spec.Names.Kind != step.want {
			t.Fatalf("after serial %d: %v, %v", step.serial, stored, err)
		}
	}
}
