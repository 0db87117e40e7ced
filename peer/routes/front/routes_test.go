package front

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"k8s.io/apiserver/pkg/authentication/user"

	"github.com/rundigitalplatform/rookery/admin/console"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/authorities"
	keyexchange "github.com/rundigitalplatform/rookery/cluster/keyring/exchange"
	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/node/fence/lease"
	"github.com/rundigitalplatform/rookery/peer/routes/access"
)

func TestWhoAnswersWhat(t *testing.T) {
	named := func(name string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, name) }
	}
	var unknown error
	h := Routes{
		Guard: access.Config{
			Peer:  func(*http.Request) (string, error) { return "h2", unknown },
			User:  func(*http.Request) (user.Info, error) { return nil, errors.New("nobody") },
			Audit: func(w http.ResponseWriter, r *http.Request, _ user.Info, h http.Handler) { h.ServeHTTP(w, r) },
		},
		API: named("api"), Console: named("console"), Agent: named("agent"), Join: named("join"), Keys: named("keys"),
		Authorities: named("authorities"), Lease: named("lease"), Admin: named("admin"),
	}.Handler()
	for _, tt := range []struct {
		path, want string
		open       bool // to those who are no peers
	}{
		{"/api/v1/pods", "api", true}, {"/api//v1", "api", true}, {console.Path, "console", true},
		{cluster.JoinPath, "join", true}, {"/containerLogs/shop/web/main", "agent", false},
		{apiserver.AgentPath + "/rookery/v1/keys", "agent", false}, {keyexchange.Path, "keys", false},
		{authorities.Path, "authorities", false}, {lease.Path, "lease", false}, {"/rookery/v1/answers", "admin", false},
	} {
		for _, unknown = range []error{nil, errors.New("no peer")} {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, tt.path, nil))
			if (w.Body.String() == tt.want) != (tt.open || unknown == nil) {
				t.Errorf("%s, %v: %d %s", tt.path, unknown, w.Code, w.Body)
			}
		}
	}
}
