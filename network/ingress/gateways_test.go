package ingress

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	dynamicfake "k8s.io/client-go/dynamic/fake"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	gw "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

const routed = `
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge, namespace: shop}
spec: {gatewayClassName: rookery, allowedListeners: {namespaces: {from: All}}, listeners: [{name: web, port: %[1]d, protocol: HTTP}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: ListenerSet
metadata: {name: more, namespace: attic}
spec: {parentRef: {name: edge, namespace: shop}, listeners: [{name: web, port: %[1]d, protocol: HTTP, hostname: more.example}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: more, namespace: attic}
spec: {parentRefs: [{kind: ListenerSet, name: more}], rules: [{matches: [{path: {value: /new}}], filters: [{type: RequestRedirect, requestRedirect: {hostname: attic.example}}]}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: r, namespace: shop}
spec:
  parentRefs: [{name: edge}]
  hostnames: [a.example, "*.wide.example"]
  rules:
  - backendRefs: [{name: web, port: 80, weight: 9}, {name: new, port: 80}]
  - matches: [{path: {value: /api}, headers: [{name: x-version, value: "2"}]}, {path: {value: /api}, queryParams: [{name: v, value: "2"}]}, {path: {value: /api}, method: DELETE}]
    backendRefs: [{name: new, port: 80}]
  - matches: [{path: {value: /old}}]
    filters: [{type: RequestRedirect, requestRedirect: {scheme: https, statusCode: 301, path: {type: ReplacePrefixMatch, replacePrefixMatch: /new}}}]
  - matches: [{path: {value: /shop/}}]
    filters:
    - {type: URLRewrite, urlRewrite: {hostname: inner.example, path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}
    - {type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-Site, value: attic}], remove: [X-Secret]}}
    - {type: ResponseHeaderModifier, responseHeaderModifier: {add: [{name: X-Answer, value: "1"}]}}
    - {type: CORS, cors: {allowOrigins: ["https://*.friend.example"], allowMethods: ["*"], allowCredentials: true}}
    backendRefs: [{name: web, port: 80}]
  - matches: [{path: {value: /both}}]
    filters: [{type: RequestMirror, requestMirror: {backendRef: {name: mirror, port: 80}}}]
    backendRefs: [{name: web, port: 80}]
  - matches: [{path: {type: Exact, value: /gone}}]
    backendRefs: [{name: missing, port: 80}]
`

// gatewayObjects is an API that has objects of the Gateway API.
func gatewayObjects(t *testing.T, manifests string) *dynamicfake.FakeDynamicClient {
	t.Helper()
	kinds := map[schema.GroupVersionResource]string{}
	for resource, empty := range gatewayKinds {
		kinds[gatewayResource(resource)] = kindOf(empty()) + "List"
	}
	objects := dynamicfake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), kinds)
	// As the API does, and the fake one does not: who writes the status leaves the rest alone.
	objects.PrependReactor("update", "*", func(action clienttesting.Action) (bool, runtime.Object, error) {
		if action.GetSubresource() != "status" {
			return false, nil, nil
		}
		next := action.(clienttesting.UpdateAction).GetObject().(*unstructured.Unstructured)
		have, err := objects.Tracker().Get(action.GetResource(), next.GetNamespace(), next.GetName())
		if err != nil {
			return true, nil, err
		}
		out := have.(*unstructured.Unstructured).DeepCopy()
		out.Object["status"] = next.Object["status"]
		return true, out, objects.Tracker().Update(action.GetResource(), out, next.GetNamespace())
	})
	if manifests != "" {
		createObjects(t, objects, manifests)
	}
	return objects
}

func plural(kind string) string {
	return strings.Replace(strings.ToLower(kind)+"s", "policys", "policies", 1)
}

func createObjects(t *testing.T, objects *dynamicfake.FakeDynamicClient, manifests string) {
	t.Helper()
	for _, text := range strings.Split(manifests, "\n---\n") {
		u := &unstructured.Unstructured{}
		must(t, yaml.Unmarshal([]byte(text), &u.Object))
		must(t, objects.Tracker().Create(gatewayResource(plural(u.GetKind())), u, u.GetNamespace()))
	}
}

// TestGateway asks by the rules of an HTTPRoute.
func TestGateway(t *testing.T) {
	objects := gatewayObjects(t, "")
	there := make(chan struct{})
	w := newWorld(t, func(c *Config) {
		c.Objects = func() (dynamic.Interface, error) { return objects, nil }
		c.AwaitGateway = func(ctx context.Context) error { <-there; return nil }
	})
	w.service("web", "n1="+backendServer(t, "web"))
	w.service("new", "n1="+backendServer(t, "new"))
	mirrored := make(chan string, 1)
	mirror := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		mirrored <- r.Method + " " + r.RequestURI + " " + string(body)
	}))
	defer mirror.Close()
	w.service("mirror", "n1="+mirror.Listener.Addr().String())
	createObjects(t, objects, fmt.Sprintf(routed, w.http))
	close(there)
	w.until(200, "http://a.example/")

	by := map[string]int{}
	for range 100 {
		resp, _, err := w.ask("GET", "http://b.c.wide.example/x", nil)
		must(t, err)
		by[resp.Header.Get("Backend")]++
	}
	if by["new"] < 8 || by["new"] > 12 { // the table may be made anew meanwhile, and counts from the beginning then
		t.Errorf("of 100 requests %v", by)
	}
	for _, tt := range []struct{ method, url, header, backend string }{
		{"GET", "http://a.example/api/x", "X-Version: 2", "new"},
		{"GET", "http://a.example/api?v=2", "", "new"},
		{"DELETE", "http://a.example/api", "", "new"},
	} {
		headers := []string{}
		if tt.header != "" {
			headers = append(headers, tt.header)
		}
		for range 5 {
			if resp, _, err := w.ask(tt.method, tt.url, nil, headers...); err != nil || resp.Header.Get("Backend") != tt.backend {
				t.Errorf("%+v: %v, %v", tt, resp.Header, err)
			}
		}
	}
	if resp, _, err := w.ask("GET", "http://a.example/old/x?q=1", nil); err != nil || resp.StatusCode != 301 || resp.Header.Get("Location") != "https://a.example/new/x?q=1" {
		t.Errorf("redirected: %v, %v", resp, err)
	}
	if resp, _, err := w.ask("GET", "http://more.example/new", nil); err != nil || resp.Header.Get("Location") != "http://attic.example/new" {
		t.Errorf("by a ListenerSet: %v, %v", resp, err)
	}
	resp, text, err := w.ask("GET", "http://a.example/shop/x/", nil, "X-Secret: 1", "Origin: https://my.friend.example")
	must(t, err)
	var got seen
	must(t, json.Unmarshal([]byte(text), &got))
	if got.Host != "inner.example" || got.URI != "/x/" || got.Header.Get("X-Site") != "attic" || got.Header.Get("X-Secret") != "" {
		t.Errorf("the backend saw %+v", got)
	}
	if resp.Header.Get("X-Answer") != "1" || resp.Header.Get("Access-Control-Allow-Origin") != "https://my.friend.example" || resp.Header.Get("Access-Control-Allow-Credentials") != "true" {
		t.Errorf("the client saw %v", resp.Header)
	}
	resp, _, err = w.ask("OPTIONS", "http://a.example/shop/x", nil, "Origin: https://friend.example.evil", "Access-Control-Request-Method: PUT")
	if must(t, err); resp.StatusCode != 204 || resp.Header.Get("Access-Control-Allow-Origin") != "" {
		t.Errorf("a stranger's question: %v", resp)
	}
	resp, _, err = w.ask("OPTIONS", "http://a.example/shop/x", nil, "Origin: https://a.friend.example", "Access-Control-Request-Method: PUT")
	if must(t, err); resp.Header.Get("Access-Control-Allow-Methods") != "PUT" {
		t.Errorf("a friend's question: %v", resp)
	}
	resp, text, err = w.ask("POST", "http://a.example/both?q=1", strings.NewReader("twice"))
	if must(t, err); resp.Header.Get("Backend") != "web" || !strings.Contains(text, `"body":"twice"`) {
		t.Errorf("with a mirror: %s", text)
	}
	select {
	case got := <-mirrored:
		if got != "POST /both?q=1 twice" {
			t.Errorf("the mirror saw %s", got)
		}
	case <-time.After(10 * time.Second):
		t.Error("the mirror saw nothing")
	}
	w.until(500, "http://a.example/gone")
	w.until(404, "http://wide.example/")

	// The last Gateway takes the ports with it.
	must(t, objects.Tracker().Delete(gatewayResource("gateways"), "shop", "edge"))
	poll.NoError(t, time.Minute, func() error {
		if _, _, err := w.ask("GET", "http://a.example/", nil); err == nil {
			return fmt.Errorf("it answers still")
		}
		return nil
	})
}

func TestModifiedPath(t *testing.T) {
	for _, tt := range []struct{ prefix, to, path, want string }{ // the table of HTTPPathModifier
		{"/foo", "/xyz", "/foo/bar", "/xyz/bar"},
		{"/foo", "/xyz/", "/foo/bar", "/xyz/bar"},
		{"/foo", "/xyz", "/foo/", "/xyz/"},
		{"/foo", "/xyz", "/foo", "/xyz"},
		{"/foo", "", "/foo/bar", "/bar"},
		{"/foo", "", "/foo/", "/"},
		{"/foo", "", "/foo", "/"},
		{"/foo", "/", "/foo/bar", "/bar"},
		{"/foo", "/", "/foo", "/"},
		{"", "/xyz", "/bar", "/xyz/bar"},
	} {
		u := &url.URL{Path: tt.path}
		if modify(u, &gw.HTTPPathModifier{Type: gw.PrefixMatchHTTPPathModifier, ReplacePrefixMatch: &tt.to}, &route{path: tt.prefix}); u.Path != tt.want {
			t.Errorf("%+v: %s", tt, u.Path)
		}
	}
}

// TestNewKind adds a kind to a cluster with Gateways, as the leader does after an update.
func TestNewKind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		objects, there := gatewayObjects(t, `
apiVersion: gateway.networking.k8s.io/v1
kind: ListenerSet
metadata: {name: more, namespace: shop}
spec: {parentRef: {name: edge}}`), atomic.Bool{}
		objects.PrependReactor("list", "listenersets", func(clienttesting.Action) (bool, runtime.Object, error) {
			return !there.Load(), nil, apierrors.NewNotFound(gw.Resource("listenersets"), "")
		})
		ctx, cancel := context.WithCancel(t.Context())
		shared := informers.NewSharedInformerFactory(fake.NewClientset(), 0)
		g := newGateways(Config{
			Logger: slog.New(slog.DiscardHandler), Informers: shared, StartInformers: func() { shared.Start(ctx.Done()) },
			AwaitGateway: func(context.Context) error { return nil }, Objects: func() (dynamic.Interface, error) { return objects, nil },
		}, "gateways", "listenersets")
		var done sync.WaitGroup
		done.Go(func() { g.run(ctx, func() {}) })
		defer func() { cancel(); done.Wait(); shared.Shutdown() }()
		time.Sleep(3 * time.Second)
		if !g.followed() || len(listOf[*gw.ListenerSet](g, "listenersets")) != 0 {
			t.Error("without the kind Gateways are not followed, or there are ListenerSets")
		}
		there.Store(true)
		time.Sleep(lookAgain + 3*time.Second)
		if n := len(listOf[*gw.ListenerSet](g, "listenersets")); n != 1 {
			t.Errorf("there are %d ListenerSets", n)
		}
	})
}
