package restore

import (
	"fmt"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/yaml"
)

func TestASourceComesBackOnHoldWithItsRevisions(t *testing.T) {
	from := saved(t, true)
	value, err := yaml.YAMLToJSON([]byte(`{apiVersion: delivery.rookery.io/v1, kind: Source, metadata: {name: app, namespace: shop},
  spec: {bundle: {}}, status: {current: {name: v1, checkpoints: [{name: c}]}, rejected: {name: v2}, update: {name: v3}}}`))
	must(t, err)
	must(t, from.add(registryPrefix+"customresources/delivery.rookery.io/sources/shop/app", value, Options{Namespace: "shop"}))
	s, sources := newSite(t), meta.NewDefaultRESTMapper(nil)
	sources.Add(schema.GroupVersionKind{Group: "delivery.rookery.io", Version: "v1", Kind: "Source"}, meta.RESTScopeNamespace)
	s.Kinds = meta.MultiRESTMapper{s.Kinds, sources}
	plan, err := s.restore(from, Request{})
	must(t, err)
	source := s.get(plan, "app")
	got := fmt.Sprintln(field(source, "spec", "hold"), field(source, "status", "current"), field(source, "status", "rejected"),
		field(source, "status", "update"))
	if last := plan.Steps[len(plan.Steps)-1]; got != "restored from a backup map[name:v1] map[name:v2] <nil>\n" || last.Name != "app" {
		t.Errorf("the Source has %s, and the last step is %s", got, last.Name)
	}
}
