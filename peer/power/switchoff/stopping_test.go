package switchoff

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
)

func TestDownCountsPeersThatStopToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		daemons := map[string]*http.ServeMux{}
		do := func(peer string, r *http.Request) (*http.Response, error) {
			if daemons[peer] == nil {
				return nil, errors.New("connection refused")
			}
			w := httptest.NewRecorder()
			daemons[peer].ServeHTTP(w, r)
			return w.Result(), nil
		}
		signalled := ""
		for name, peers := range map[string]string{"a": "a:self b c", "b": "a b:self c", "c": "a b c:self"} {
			s := newSite(t, func() string { return peers })
			s.Do, s.Stopping = do, func() bool { return signalled == name }
			s.NeedsLease = func(*corev1.Pod) bool { return true }
			s.API = fake.NewSimpleClientset(&corev1.Pod{
				ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "db"},
				Spec:       corev1.PodSpec{NodeName: "c"}, Status: corev1.PodStatus{Phase: corev1.PodRunning},
			})
			daemons[name] = http.NewServeMux()
			s.Register(daemons[name])
		}
		down := func(peer string, warned bool) (o adminwire.Outage) {
			t.Helper()
			must(t, peerhttp.Named(peer, do).Call(t.Context(), http.MethodPost, adminwire.Prefix+"outage", nil, &o))
			if o.Pauses != warned || strings.Contains(o.Quorum, "shop/db") != warned {
				t.Errorf("down on %s: %+v", peer, o)
			}
			return o
		}
		down("b", false)
		down("c", true)
		time.Sleep(2 * intentTime) // b was not stopped after all
		down("c", false)
		signalled = "b"
		down("c", true)
		delete(daemons, "b")
		down("c", true)
		delete(daemons, "a")
		if o := down("c", false); !strings.Contains(o.Stranded, "shop/db") || !strings.Contains(o.Fenced, "has a quorum") {
			t.Errorf("without a quorum: %+v", o)
		}
	})
}
