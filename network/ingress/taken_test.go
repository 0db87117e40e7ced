package ingress

import (
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/api/sharing"
)

func TestTakenHosts(t *testing.T) {
	const ledger = "a.example.com blog\n*.wide.example.com blog\nb.example.com wiki\nown.example.com shop\n(default) blog\n"
	client := fake.NewSimpleClientset(
		&networkingv1.IngressClass{ObjectMeta: metav1.ObjectMeta{Name: "ours"},
			Spec: networkingv1.IngressClassSpec{Controller: ControllerName}},
		&v1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "wiki", Annotations: map[string]string{sharing.Annotation: "shop"}}})
	taken := func(spec string) string {
		ing := &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Namespace: "shop"}}
		ing.Spec.IngressClassName = new("ours")
		if err := yaml.Unmarshal([]byte(spec), &ing.Spec); err != nil {
			t.Fatal(err)
		}
		all, err := TakenHosts(t.Context(), client, ing)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(all, "\n")
	}
	if got := taken(`{rules: [{host: a.example.com}]}`); got != "" {
		t.Errorf("without a ledger: %s", got)
	}
	stored := &v1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: ledgerName},
		Data: map[string]string{ledgerKey: ledger}}
	if err := client.Tracker().Add(stored); err != nil {
		t.Fatal(err)
	}
	for spec, want := range map[string]string{
		`{rules: [{host: a.example.com}], tls: [{secretName: s}]}`: "the host a.example.com belongs to the namespace blog",
		`{rules: [{host: x.wide.example.com}]}`:                    "overlaps with *.wide.example.com",
		`{defaultBackend: {}}`:                                     "hosts without a rule of their own belong to the namespace blog",
		`{rules: [{host: b.example.com}, {host: own.example.com}, {host: free.example.com}], defaultBackend: {}}`: "",
		`{rules: [{host: a.example.com}], ingressClassName: other}`:                                               "",
	} {
		if got := taken(spec); !strings.Contains(got, want) || want == "" && got != "" || strings.Contains(got, "\n") {
			t.Errorf("%s: %q, want one line with %q", spec, got, want)
		}
	}
}
