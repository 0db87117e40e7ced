package client

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

func TestVariablesFromAnySecretAreSecret(t *testing.T) {
	c := &Client{api: fake.NewClientset(
		&corev1.Secret{Namespace: "shop", Name: "mail", Data: map[string][]byte{"LOGIN": []byte("ann")}},
		&corev1.ConfigMap{Namespace: "shop", Name: "site", Data: map[string]string{"COLOUR": "red"}},
	)}
	source := &delivery.Source{Namespace: "shop", Name: "app"}
	source.Spec.VariablesFrom = []delivery.VariablesFrom{{Secret: "mail"}, {ConfigMap: "site"}}
	if recipe, err := c.Recipe(t.Context(), source); err != nil || !slices.Equal(recipe.SecretVariables, []string{"LOGIN"}) {
		t.Errorf("the secret variables are %q: %v", recipe.SecretVariables, err)
	}
}
