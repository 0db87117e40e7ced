package reach

import (
	"slices"
	"strings"
	"testing"

	discoveryv1 "k8s.io/api/discovery/v1"
)

func TestNodes(t *testing.T) {
	not := func(name string) func(string) bool { return func(node string) bool { return node != name } }
	for nodes, want := range map[string]string{
		"good cut dead": "good", "cut": "cut", "cut dead": "cut", "unready cut": "unready cut", "dead": "",
	} {
		var slice discoveryv1.EndpointSlice
		for _, node := range strings.Fields(nodes) {
			ready := discoveryv1.EndpointConditions{Ready: new(node != "unready")}
			slice.Endpoints = append(slice.Endpoints, discoveryv1.Endpoint{NodeName: &node, Conditions: ready})
		}
		used := Nodes([]*discoveryv1.EndpointSlice{&slice}, not("dead"), not("cut"))
		left := slices.DeleteFunc(strings.Fields(nodes), func(node string) bool { return !used(node) })
		if got := strings.Join(left, " "); got != want {
			t.Errorf("%s: %q, want %q", nodes, got, want)
		}
	}
}
