package release

import (
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// object is what of one must never change by itself.
type object struct {
	uid, content string
	rules        []string // of a role of Rookery, to which a version may add
}

// passing are the resources whose objects come and go, or are written all the time.
var passing = []string{"componentstatuses", "endpoints", "endpointslices", "events", "leases", "nodes", "pods"}

// inventory is every object that an API has, by resource, namespace and name.
func inventory(t *testing.T, api kubernetes.Interface) map[string]object {
	t.Helper()
	lists, err := api.Discovery().ServerPreferredResources()
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]object{}
	for _, list := range lists {
		gv, err := schema.ParseGroupVersion(list.GroupVersion)
		if err != nil {
			t.Fatal(err)
		}
		root := "/apis/" + list.GroupVersion
		if gv.Group == "" {
			root = "/api/" + gv.Version
		}
		for _, r := range list.APIResources {
			if !slices.Contains(r.Verbs, "list") || slices.Contains(passing, r.Name) {
				continue
			}
			data, err := api.Discovery().RESTClient().Get().AbsPath(root, r.Name).DoRaw(t.Context())
			if err != nil {
				t.Fatalf("list %s: %v", r.Name, err)
			}
			var found struct{ Items []map[string]any }
			if err := json.Unmarshal(data, &found); err != nil {
				t.Fatal(err)
			}
			for _, item := range found.Items {
				meta := item["metadata"].(map[string]any)
				namespace, _ := meta["namespace"].(string)
				name, uid := meta["name"].(string), meta["uid"].(string)
				for _, changing := range []string{"apiVersion", "kind", "metadata", "status"} {
					delete(item, changing)
				}
				if spec, ok := item["spec"].(map[string]any); ok && r.Name == "persistentvolumeclaims" {
					delete(spec, "storageClassName") // one that has none gets it as soon as there is a default
				}
				if r.Name == "customresourcedefinitions" && strings.HasSuffix(name, ".rookery.io") {
					delete(item, "spec") // each version brings its own
				}
				if item["aggregationRule"] != nil {
					delete(item, "rules") // they follow from other roles, and a version may bring more of those
				}
				var rules []string
				if given, _ := item["rules"].([]any); r.Name == "clusterroles" && strings.Contains(name, "rookery:") {
					for _, rule := range given {
						rules = append(rules, fmt.Sprint(rule))
					}
					delete(item, "rules")
				}
				content, err := json.Marshal(item)
				if err != nil {
					t.Fatal(err)
				}
				all[path.Join(strings.Trim(gv.Group+"/"+r.Name, "/"), namespace, name)] = object{uid, string(content), rules}
			}
		}
	}
	return all
}

// whole wants every object of before in now.
func whole(t *testing.T, before, now map[string]object) {
	t.Helper()
	for name, was := range before {
		is, ok := now[name]
		switch {
		case !ok:
			labtest.Lost(t, "%s is gone", name)
		case is.uid != was.uid:
			labtest.Lost(t, "%s is another object: its UID was %s, and is %s", name, was.uid, is.uid)
		case is.content != was.content:
			labtest.Lost(t, "%s has changed:\n%s\n%s", name, was.content, is.content)
		case slices.ContainsFunc(was.rules, func(rule string) bool { return !slices.Contains(is.rules, rule) }):
			labtest.Lost(t, "%s allows less:\n%s\n%s", name, was.rules, is.rules)
		}
	}
}
