package delivery

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	definitionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

// fieldsOfSchema and fieldsOfType list the fields below a path, as "spec.git.url string".
func fieldsOfSchema(path string, s definitionsv1.JSONSchemaProps) []string {
	all := []string{path + " " + s.Type}
	for name, p := range s.Properties {
		all = append(all, fieldsOfSchema(path+"."+name, p)...)
	}
	if s.Items != nil {
		all = append(all, fieldsOfSchema(path+"[]", *s.Items.Schema)...)
	}
	if s.AdditionalProperties != nil {
		all = append(all, fieldsOfSchema(path+"[]", *s.AdditionalProperties.Schema)...)
	}
	return all
}

func fieldsOfType(path string, t reflect.Type) []string {
	switch kind := t.Kind(); {
	case kind == reflect.Pointer:
		return fieldsOfType(path, t.Elem())
	case kind == reflect.String, t == reflect.TypeFor[metav1.Duration]():
		return []string{path + " string"}
	case kind == reflect.Bool:
		return []string{path + " boolean"}
	case kind == reflect.Slice:
		return append(fieldsOfType(path+"[]", t.Elem()), path+" array")
	case kind == reflect.Map:
		return append(fieldsOfType(path+"[]", t.Elem()), path+" object")
	case kind != reflect.Struct:
		return []string{path + " integer"}
	}
	all := []string{path + " object"}
	for f := range t.Fields() {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name == "" {
			all = append(all, fieldsOfType(path, f.Type)[1:]...)
		} else {
			all = append(all, fieldsOfType(path+"."+name, f.Type)...)
		}
	}
	return all
}

func specSchema(t *testing.T) definitionsv1.JSONSchemaProps {
	t.Helper()
	var crd definitionsv1.CustomResourceDefinition
	if err := yaml.UnmarshalStrict([]byte(Definition), &crd); err != nil {
		t.Fatal(err)
	}
	if crd.Name != Resource().GroupResource().String() || crd.Spec.Names.Kind != Kind {
		t.Errorf("it defines %s, of the kind %s", crd.Name, crd.Spec.Names.Kind)
	}
	return crd.Spec.Versions[0].Schema.OpenAPIV3Schema.Properties["spec"]
}

// The API would prune a field that the schema lacks, and nobody would read one that the type lacks.
func TestSchemaAndTypesAgree(t *testing.T) {
	inSchema, inType := fieldsOfSchema("spec", specSchema(t)), fieldsOfType("spec", reflect.TypeFor[Spec]())
	for _, field := range slices.Concat(inSchema, inType) {
		if a, b := slices.Contains(inSchema, field), slices.Contains(inType, field); a != b {
			t.Errorf("%s: in sources.yaml %t, in Spec %t", field, a, b)
		}
	}
}

func TestEachFieldIsInTheReference(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/sources.md")
	if err != nil {
		t.Fatal(err)
	}
	for name := range maps.Keys(specSchema(t).Properties) {
		if !strings.Contains(string(page), "\n| `"+name) {
			t.Errorf("docs/reference/sources.md has no row for %s", name)
		}
	}
}

// Clusters that exist get a changed definition only if its serial number is higher.
func TestSerialGrowsWithTheDefinition(t *testing.T) {
	sums := []string{"9ad4f16770c6"}
	if sum := fmt.Sprintf("%.6x", sha256.Sum256([]byte(Definition))); len(sums) != DefinitionSerial || sums[len(sums)-1] != sum {
		t.Errorf("sources.yaml has changed: raise DefinitionSerial, and add %q here", sum)
	}
}
