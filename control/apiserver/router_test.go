package apiserver

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	restful "github.com/emicklei/go-restful/v3"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/kubernetes/pkg/api/legacyscheme"
)

// TestRouter: each request gets the function that go-restful would call.
func TestRouter(t *testing.T) {
	services := map[string][]string{
		"/api/v1": {
			"GET /", "GET /pods", "GET /namespaces", "POST /namespaces", "GET /namespaces/{name}", "PUT /namespaces/{name}/status",
			"GET /namespaces/{namespace}/pods", "GET /namespaces/{namespace}/pods/{name}", "DELETE /namespaces/{namespace}/pods/{name}",
			"GET /namespaces/{namespace}/pods/{name}/log", "GET /namespaces/{namespace}/pods/{name}/proxy",
			"GET /namespaces/{namespace}/pods/{name}/proxy/{path:*}", "GET /watch/namespaces/{namespace}/pods",
		},
		"/apis/apps": {"GET /"}, "/apis/apps/v1": {"GET /", "GET /deployments"}, "/apis": {"GET /"},
	}
	container := restful.NewContainer()
	for root, routes := range services {
		ws := new(restful.WebService).Path(root)
		for _, r := range routes {
			method, path, _ := strings.Cut(r, " ")
			ws.Route(ws.Method(method).Path(path).To(func(_ *restful.Request, w *restful.Response) { io.WriteString(w, method+" "+root+path) }))
		}
		container.Add(ws)
	}
	ours := &router{codecs: serializer.NewCodecFactory(legacyscheme.Scheme)}
	if err := ours.add(container); err != nil {
		t.Fatal(err)
	}
	for _, method := range []string{"GET", "PUT", "POST", "DELETE", "HEAD"} {
		for _, path := range []string{
			"/api", "/api/", "/api/v1", "/api/v1/", "/api/v1/pods", "/api/v1/pods/", "/api/v1/pods/a", "/api/v1/namespaces", "/api/v1/namespaces/pods",
			"/api/v1/namespaces/a/status", "/api/v1/namespaces/a/pods", "/api/v1/namespaces/a/other", "/api/v1/namespaces/a/pods/log",
			"/api/v1/namespaces/a/pods/b/log", "/api/v1/namespaces/a/pods/b%2Flog", "/api/v1/namespaces/a/pods/b/log/c", "/api/v1/namespaces/a/pods/{name}",
			"/api/v1/namespaces/a/pods/b/proxy", "/api/v1/namespaces/a/pods/b/proxy/", "/api/v1/namespaces/a/pods/b/proxy/c/d/", "/api/v1/watch/namespaces/a/pods",
			"/apis", "/apis/apps", "/apis/apps/v1", "/apis/apps/v1/deployments", "/apis/apps/v2", "/apis/apps/v1/deployments/a/b",
		} {
			u, err := url.Parse(path)
			if err != nil {
				t.Fatal(err)
			}
			want, got := httptest.NewRecorder(), httptest.NewRecorder()
			container.Dispatch(want, &http.Request{Method: method, URL: u, Header: http.Header{"Content-Type": {"application/json"}}})
			ours.ServeHTTP(got, &http.Request{Method: method, URL: u, Header: http.Header{}})
			if got.Code != want.Code || want.Code == http.StatusOK && got.Body.String() != want.Body.String() {
				t.Errorf("%s %s: %d %s, not %d %s", method, path, got.Code, got.Body, want.Code, want.Body)
			}
		}
	}
}
