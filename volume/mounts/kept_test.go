package mounts

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	authorizationv1 "k8s.io/api/authorization/v1"
	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// The kept data is on a peer of an earlier version, so a request that gets that far is answered with 502.
func TestWhichRequestsReachKeptData(t *testing.T) {
	earlier := httptest.NewServer(http.NotFoundHandler())
	defer earlier.Close()
	claim := &v1.PersistentVolumeClaim{}
	claim.Namespace, claim.Name = "wiki", "data"
	s := New(Config{
		Self: "h1", Client: fake.NewClientset(claim),
		Kept: func(_ context.Context, claim string) ([]inventory.Kept, error) {
			return map[string][]inventory.Kept{"wiki/data": {{ID: "id", Name: "kept-1", Peers: []string{"h2"}}}}[claim], nil
		},
		Peers: func() map[string]lifecycle.Peer { return map[string]lifecycle.Peer{"h2": {Alive: true}} },
		Endpoint: func(context.Context, string) (*url.URL, http.RoundTripper, error) {
			base, err := url.Parse(earlier.URL)
			return base, earlier.Client().Transport, err
		},
	})
	for _, c := range []struct {
		admin   bool
		request string
		want    int
	}{
		{false, "GET wiki/files/data?kept=id&path=a", http.StatusForbidden},
		{false, "GET wiki/files/data?kept=id&op=diff", http.StatusForbidden},
		{false, "GET wiki/files/data?kept=id&op=archive", http.StatusForbidden},
		{false, "POST wiki/files/data?op=restore&from=kept/id&path=a", http.StatusForbidden},
		{true, "GET wiki/files/data?kept=id&path=a", http.StatusBadGateway},
		{true, "GET wiki/files/data?kept=id&op=diff", http.StatusBadGateway},
		{true, "GET wiki/files/data?kept=id&path=../a", http.StatusBadRequest},
		{true, "GET wiki/files/data?kept=id&op=diff&path=/etc", http.StatusBadRequest},
		{true, "GET wiki/files/data?kept=&path=a", http.StatusBadRequest},
		{true, "GET wiki/files/data?op=diff", http.StatusBadRequest},
		{true, "DELETE wiki/files/data?kept=id&path=a", http.StatusBadRequest},
		{true, "GET wiki/files/data?kept=other&path=a", http.StatusNotFound},
		{true, "GET shop/files/data?kept=id&path=a", http.StatusNotFound},
	} {
		mux, w := http.NewServeMux(), httptest.NewRecorder()
		s.Register(mux, Access{
			Allowed: func(*http.Request, authorizationv1.ResourceAttributes) error { return nil },
			IsAdmin: func(*http.Request) bool { return c.admin },
		})
		method, route, _ := strings.Cut(c.request, " ")
		if mux.ServeHTTP(w, httptest.NewRequest(method, "/rookery/v1/namespaces/"+route, nil)); w.Code != c.want {
			t.Errorf("%+v: %d %s", c, w.Code, w.Body)
		}
	}
}
