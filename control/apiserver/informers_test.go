package apiserver_test

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// The kinds whose internal types differ most from the served ones, and those that their registries decorate.
const informerSamples = `
api/v1/namespaces/default/pods {"spec": {"containers": [{"name": "c", "image": "i", "resources": {"limits": {"cpu": "0.5"}}}]}}
api/v1/namespaces/default/services {"spec": {"ports": [{"port": 80}]}}
api/v1/namespaces/default/secrets {"stringData": {"k": "v"}}
api/v1/namespaces/default/persistentvolumeclaims {"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}
api/v1/namespaces/default/events {"involvedObject": {"namespace": "default"}}
api/v1/nodes {"spec": {"podCIDR": "10.42.0.0/24"}}
apis/apps/v1/namespaces/default/deployments {"spec": {SELECTOR, TEMPLATE}}
apis/apps/v1/namespaces/default/daemonsets {"spec": {SELECTOR, TEMPLATE}}
apis/apps/v1/namespaces/default/statefulsets {"spec": {SELECTOR, TEMPLATE, "volumeClaimTemplates": [{"metadata": {"name": "d"}, "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}]}}
apis/apps/v1/namespaces/default/controllerrevisions {"revision": 1, "data": {"a": 1}}
apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers {"spec": {"maxReplicas": 2, "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "x"}}}`

func TestOwnInformersHaveWhatAClientsHave(t *testing.T) {
	p := start(t, raftstore.NewMemory())
	create := func(name string) {
		samples := strings.NewReplacer("SELECTOR", `"selector": {"matchLabels": {"a": "b"}}`,
			"TEMPLATE", `"template": {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}}`)
		for line := range strings.Lines(samples.Replace(informerSamples[1:])) {
			path, fields, _ := strings.Cut(line, " {")
			err := p.admin.CoreV1().RESTClient().Post().AbsPath(path).SetHeader("Content-Type", runtime.ContentTypeJSON).
				Body(fmt.Appendf(nil, `{"metadata": {"name": %q}, %s`, name, fields)).Do(t.Context()).Error()
			if err != nil {
				t.Fatal(path, err)
			}
		}
	}
	create("listed")
	_, lists, err := p.admin.Discovery().ServerGroupsAndResources()
	if err != nil {
		t.Fatal(err)
	}
	clients := informers.NewSharedInformerFactory(p.admin, 0)
	pairs := map[schema.GroupVersionResource][2]cache.SharedIndexInformer{}
	for _, list := range lists {
		version, _ := schema.ParseGroupVersion(list.GroupVersion)
		for _, r := range list.APIResources {
			if resource := version.WithResource(r.Name); slices.Contains(r.Verbs, "watch") && scheme.Scheme.IsVersionRegistered(version) {
				ours, err := p.Informers().ForResource(resource)
				theirs, err2 := clients.ForResource(resource)
				if err != nil || err2 != nil {
					t.Fatal(err, err2)
				}
				pairs[resource] = [2]cache.SharedIndexInformer{ours.Informer(), theirs.Informer()}
			}
		}
	}
	p.StartInformers()
	clients.StartWithContext(t.Context())
	p.Informers().WaitForCacheSyncWithContext(t.Context())
	create("watched")
	poll.NoError(t, patience, func() (err error) {
		for resource, pair := range pairs {
			if ours, theirs := byKey(pair[0]), byKey(pair[1]); !pair[1].HasSynced() || !reflect.DeepEqual(ours, theirs) {
				err = errors.Join(err, fmt.Errorf("%v: %s", resource, cmp.Diff(theirs, ours)))
			}
		}
		return err
	})
	if len(pairs) < 50 {
		t.Errorf("only %d resources were compared", len(pairs))
	}
}

func byKey(informer cache.SharedIndexInformer) map[string]any {
	all := map[string]any{}
	for _, obj := range informer.GetStore().List() {
		m, _ := meta.Accessor(obj)
		all[cache.MetaObjectToName(m).String()] = obj
	}
	return all
}

// A controller that changes a cached object by mistake must not change what the API has.
func TestInformersShareNothingWithTheAPI(t *testing.T) {
	p := start(t, raftstore.NewMemory())
	lister, maps := p.Informers().Core().V1().ConfigMaps().Lister().ConfigMaps("default"), p.admin.CoreV1().ConfigMaps("default")
	p.StartInformers()
	if _, err := maps.Create(t.Context(), configMap("a", "1"), metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	var cached *corev1.ConfigMap
	poll.NoError(t, patience, func() (err error) { cached, err = lister.Get("a"); return err })
	cached.Data["k"] = "2"
	if got, err := maps.Get(t.Context(), "a", metav1.GetOptions{}); err != nil || got.Data["k"] != "1" {
		t.Errorf("%v, %v", got.Data, err)
	}
}
