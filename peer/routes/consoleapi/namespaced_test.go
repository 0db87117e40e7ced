package consoleapi

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// inShop has all rights in that namespace, but that to read logs.
type inShop struct{}

func (inShop) Allowed(_ *http.Request, right authorizationv1.ResourceAttributes) error {
	if right.Namespace != "shop" || right.Subresource == "log" {
		return reply.Errorf(http.StatusForbidden, "no")
	}
	return nil
}

// twoTenants has "own" in what the users of shop may see, and "secret" in all else.
func twoTenants(t *testing.T) Cluster {
	now, before := time.Now(), time.Now().Add(-2*time.Hour)
	namespaces := cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)
	shop := metav1.ObjectMeta{Name: "shop", CreationTimestamp: metav1.NewTime(now.Add(-time.Hour))}
	if err := namespaces.Add(&corev1.Namespace{ObjectMeta: shop}); err != nil {
		t.Fatal(err)
	}
	all := []adminwire.Problem{
		{
			ID: "service/shop/own/published", Object: adminwire.ObjectOf("Service", "shop/own"), Since: now,
			What: "Service shop/own does not answer at 80, which Service secret/x has published before; 81, of pod secret/y",
		},
		{What: "secret", Redacted: "own", Object: adminwire.ObjectOf("Service", "shop/own"), Since: now},
		{What: "secret", Object: adminwire.ObjectOf("Service", "shop2/x"), Since: now},
		{What: "secret", Object: adminwire.ObjectOf(adminwire.KindPeer, "shop"), Since: now},
	}
	return Cluster{
		Namespaces: corelisters.NewNamespaceLister(namespaces),
		Problems:   func(context.Context) (_, _ []adminwire.Problem) { return all, all },
		History: func(context.Context) []adminwire.Problem {
			return append(slices.Clone(all), adminwire.Problem{What: "secret", Object: adminwire.ObjectOf("Pod", "shop/x"), Since: before})
		},
		Usage: func(_ context.Context, q adminapi.UsageQuery) adminapi.Usage {
			return adminapi.Usage{Nodes: []adminapi.Series{{Name: "secret"}}, Workloads: []adminapi.Series{{Name: "own", Namespace: q.Namespace}}}
		},
		Crashes: func(_ context.Context, q adminapi.CrashQuery) adminapi.Crashes {
			return adminapi.Crashes{Items: slices.DeleteFunc([]adminapi.Crash{
				{Namespace: "shop", Pod: "own", Time: now}, {Namespace: "shop", Pod: "secret", Time: before},
				{Namespace: "secret", Time: now},
			}, func(c adminapi.Crash) bool { return !q.Matches(c) })}
		},
		Volumes: func(context.Context) ([]inventory.Volume, error) {
			return []inventory.Volume{{Claim: "shop/own"}, {Claim: "shop2/secret"}, {Name: "secret"}}, nil
		},
	}
}

func TestANamespaceSeesOnlyItself(t *testing.T) {
	mux := http.NewServeMux()
	NewNamespaced(inShop{}, twoTenants(t)).Register(mux)
	wanted := map[string]int{
		"shop/crashes?logs=true": 403, "shop/crashes?namespace=other": 400, "shop/crashes?log=1": 400,
		"shop/usage?of=nodes": 400, "shop/usage?namespace=other": 400,
	}
	for route := range strings.FieldsSeq("problems problems/history usage crashes volumes") {
		wanted["shop/"+route], wanted["shop2/"+route] = 200, 403
	}
	for path, code := range wanted {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest("GET", "/rookery/v1/namespaces/"+path, nil))
		body := w.Body.String()
		if w.Code != code || strings.Contains(body, "secret") || code == 200 && !strings.Contains(body, `own"`) {
			t.Errorf("%s: %d %s, want %d", path, w.Code, body, code)
		}
	}
}

func TestAnAnswerIsSharedForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s shared[int32]
		var fetches atomic.Int32
		expect := func(want int32) {
			got, err := s.get(t.Context(), func(context.Context) (int32, error) {
				time.Sleep(time.Second)
				return fetches.Add(1), nil
			})
			if got != want || err != nil {
				t.Errorf("answer %d, %v; want %d", got, err, want)
			}
		}
		var asking sync.WaitGroup
		for range 10 {
			asking.Go(func() { expect(1) })
		}
		asking.Wait()
		expect(1)
		time.Sleep(sharedFor + time.Millisecond)
		expect(2)
	})
}
