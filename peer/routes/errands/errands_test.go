package errands

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/apps/delivery/errand"
	"github.com/rundigitalplatform/rookery/peer/routes/caller"
)

// api allows everything to jane, and answers other requests with the name of their sender.
type api struct{ user string }

func (api) UserConfig(u user.Info) *rest.Config {
	return &rest.Config{Host: "http://api", Transport: api{u.GetName()}}
}

func (a api) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectAccessReview", "as": %q, "status": {"allowed": %v}}`,
		a.user, a.user == "jane")
	return w.Result(), nil
}

type program = func(context.Context, errand.Errand, http.Handler) (errand.Outcome, error)

func ask(ctx context.Context, run program, who, path, body string) *httptest.ResponseRecorder {
	mux, w := http.NewServeMux(), httptest.NewRecorder()
	New(Config{As: caller.New(api{}), Run: run, Log: slog.New(slog.DiscardHandler)}).Register(mux)
	ctx = request.WithUser(ctx, &user.DefaultInfo{Name: who})
	mux.ServeHTTP(w, httptest.NewRequestWithContext(ctx, "POST", "/rookery/v1/namespaces/"+path, strings.NewReader(body)))
	return w
}

func TestWhatIsRefusedStartsNoProgram(t *testing.T) {
	never := func(context.Context, errand.Errand, http.Handler) (errand.Outcome, error) {
		return errand.Outcome{}, errors.New("it was started")
	}
	for _, c := range []struct {
		who, path, body string
		code            int
		words           string
	}{
		{"joe", "shop/compose/preview", `{}`, 403, "joe may not create deployments.apps in the namespace shop"},
		{"joe", "shop/compose/delete", ``, 403, "may not delete deployments"},
		{"joe", "shop/sources", `{}`, 403, "may not create sources"},
		{"joe", "shop/sources", `{"dryRun": true}`, 403, "may not create sources"},
		{"jane", "shop/compose/update", ``, 403, "only an administrator"},
		{"jane", "shop/compose/build", ``, 404, "no verb"},
		{"jane", "My_Shop/compose/up", `{}`, 400, "no name for a namespace"},
		{"jane", "shop/compose/down", `{"volumes": true}`, 400, "unknown field"},
		{"jane", "shop/compose/up", `{"files": [{"name": "../a"}]}`, 400, "not a path below"},
		{"jane", "shop/compose/up", `{"files": [{"name": "a"}, {"name": "a"}]}`, 400, "two files"},
		{"jane", "shop/compose/up", `{"files": [{"name": "a/b"}, {"name": "a"}]}`, 400, "cannot be the directory"},
		{"jane", "shop/compose/up", `{"files": [], "compose": ["b.yaml"]}`, 400, "not among the files"},
		{"jane", "shop/compose/up", `{"files": [{"name": "a", "text": "` + strings.Repeat("x", 1<<20) + `"}]}`, 400, "KiB"},
	} {
		if w := ask(t.Context(), never, c.who, c.path, c.body); w.Code != c.code || !strings.Contains(w.Body.String(), c.words) {
			t.Errorf("%s %.40s: %d %s, want %d with %q", c.path, c.body, w.Code, w.Body, c.code, c.words)
		}
	}
}

func TestTheProgramIsTheUserAndOutlastsTheRequest(t *testing.T) {
	ctx, closeTab := context.WithCancel(t.Context())
	w := ask(ctx, func(ctx context.Context, _ errand.Errand, api http.Handler) (errand.Outcome, error) {
		closeTab()
		pods, peers := httptest.NewRecorder(), httptest.NewRecorder()
		api.ServeHTTP(pods, httptest.NewRequestWithContext(ctx, "GET", "/api/v1/pods", nil))
		api.ServeHTTP(peers, httptest.NewRequestWithContext(ctx, "POST", "/rookery/v1/site/survey", nil))
		if !strings.Contains(pods.Body.String(), `"as": "jane"`) || peers.Code != http.StatusForbidden || ctx.Err() != nil {
			t.Errorf("the API: %s; the peers: %d; the context: %v", pods.Body, peers.Code, ctx.Err())
		}
		return errand.Outcome{Error: "edited meanwhile", Status: http.StatusConflict}, nil
	}, "jane", "shop/compose/up", `{"files": [{"name": "compose.yaml"}]}`)
	if w.Code != http.StatusConflict || !strings.Contains(w.Body.String(), "edited meanwhile") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

func TestOneUserLeavesATurnToOthers(t *testing.T) {
	var all turns
	var done func()
	for range atOncePerUser {
		done, _ = all.take(t.Context(), "jane", 0)
	}
	if _, err := all.take(t.Context(), "jane", 0); err == nil {
		t.Error("jane has got one more turn")
	}
	if _, err := all.take(t.Context(), "joe", 0); err != nil {
		t.Errorf("joe: %v", err)
	}
	if _, err := all.take(t.Context(), "ann", 0); err == nil {
		t.Error("the peer runs too many")
	}
	time.AfterFunc(time.Millisecond, done)
	if _, err := all.take(t.Context(), "ann", time.Minute); err != nil {
		t.Errorf("after one has ended: %v", err)
	}
}

func TestAPullIsProgress(t *testing.T) {
	pulling := make(chan struct{})
	peer := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-pulling }))
	defer peer.Close()
	rt := New(Config{As: caller.New(api{}), Log: slog.New(slog.DiscardHandler),
		Kubeconfig: func(string, time.Duration) ([]byte, error) {
			return fmt.Appendf(nil, "current-context: a\ncontexts: [{name: a, context: {cluster: a}}]\n"+
				"clusters: [{name: a, cluster: {server: %q}}]", peer.URL), nil
		}})
	admin := request.WithUser(t.Context(), &user.DefaultInfo{Name: "jane", Groups: []string{user.SystemPrivilegedGroup}})
	r, w := httptest.NewRequestWithContext(admin, "POST", facts.PullPath, nil), httptest.NewRecorder()
	proxy, err := rt.proxy(r, sync.OnceFunc(func() { close(pulling) }))
	if err != nil {
		t.Fatal(err)
	}
	if proxy.ServeHTTP(w, r); w.Code != http.StatusOK {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
