package consoleapi

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	authorizationv1 "k8s.io/api/authorization/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/api/reply"
)

func TestWhoGetsWhat(t *testing.T) {
	mux, nodes := http.NewServeMux(), cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)
	for _, name := range []string{"h1", "h2", "h3"} {
		if err := nodes.Add(&v1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}); err != nil {
			t.Fatal(err)
		}
	}
	Stopped{
		Nodes: corelisters.NewNodeLister(nodes),
		Allowed: func(_ *http.Request, right authorizationv1.ResourceAttributes) error {
			if right.Namespace == "shop" || right.Namespace == "seen" && right.Subresource == "" {
				return nil
			}
			return reply.Errorf(http.StatusForbidden, "no")
		},
		Do: func(peer string, r *http.Request) (*http.Response, error) {
			code, known := map[string]int{"h1": http.StatusOK, "h2": http.StatusNotFound}[peer]
			if !known {
				return nil, errors.New("no route")
			}
			return &http.Response{StatusCode: code, Body: io.NopCloser(strings.NewReader(r.URL.RequestURI()))}, nil
		},
	}.Register(mux)
	for path, want := range map[string]struct {
		code int
		says string
	}{
		"shop/stopped/h1/u/app/log?tailLines=1":     {200, "/agent/stopped/shop/u/app/log?tailLines=1"},
		"seen/stopped/h1/u/app":                     {200, "/agent/stopped/seen/u/app"},
		"seen/stopped/h1/u/app/log":                 {403, "no"},
		"other/stopped/h1/u/app":                    {403, "no"},
		"seen/stopped/h1/u/app%2Flog":               {400, "no valid container"},
		"shop/stopped/h1/..%2Fother%2Fu/app/log":    {400, "no valid uid"},
		"shop%2F..%2F..%2Flogs/stopped/h1/u/syslog": {400, "no valid namespace"},
		"shop/stopped/h1:22/u/app":                  {400, "no valid peer"},
		"shop/stopped/h2/u/app":                     {404, `"/agent/stopped/shop/u/app`},
		"shop/stopped/h3/u/app":                     {502, "h3 does not answer"},
		"shop/stopped/h4/u/app":                     {410, "has left the cluster"},
	} {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/rookery/v1/namespaces/"+path, nil))
		if w.Code != want.code || !strings.Contains(w.Body.String(), want.says) {
			t.Errorf("%s: %d %s, want %v", path, w.Code, w.Body, want)
		}
	}
}
