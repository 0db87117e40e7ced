package consoleapi

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/control/drain"
	"github.com/rundigitalplatform/rookery/control/rebalance"
	"github.com/rundigitalplatform/rookery/peer/routes/caller"
)

// reviews is an API that answers reviews of access.
type reviews struct{ url string }

func (r reviews) UserConfig(user.Info) *rest.Config { return &rest.Config{Host: r.url} }

func routesFor(t *testing.T, allowed bool) *Maintenance {
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"status": {"allowed": %t}}`, allowed)
	}))
	t.Cleanup(api.Close)
	return NewMaintenance(caller.New(reviews{api.URL}), nil)
}

// ask returns the status and the body that a route answers.
func ask(route func(*http.Request, kubernetes.Interface) (any, error), client kubernetes.Interface, name, body string) string {
	r, w := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body)), httptest.NewRecorder()
	r.SetPathValue("name", name)
	r.SetPathValue("id", name)
	value, err := route(r, client)
	reply.JSON(w, value, err)
	return fmt.Sprint(w.Code, " ", w.Body)
}

func TestADrainNeedsConsentAndTheRightToEvict(t *testing.T) {
	for _, tt := range []struct {
		allowed          bool
		node, body, want string
	}{
		{true, "h9", `{}`, "404"},
		{true, "h1", `{}`, `409 {"error":"h1 is not drained, because the loss of pod shop/alone`},
		{false, "h1", `{"lose": ["1"]}`, `403 {"error":"system:anonymous may not create pods/eviction in the namespace shop`},
		{true, "h1", `{"lose": ["1"]}`, "200"},
	} {
		client := fake.NewSimpleClientset(&v1.Node{ObjectMeta: metav1.ObjectMeta{Name: "h1"}},
			&v1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "alone", UID: "1"}, Spec: v1.PodSpec{NodeName: "h1"}})
		if got := ask(routesFor(t, tt.allowed).beginDrain, client, tt.node, tt.body); !strings.HasPrefix(got, tt.want) {
			t.Errorf("%+v: got %s", tt, got)
		}
		node, err := client.CoreV1().Nodes().Get(t.Context(), "h1", metav1.GetOptions{})
		if err != nil {
			t.Fatal(err)
		}
		request, err := drain.RequestOf(node)
		if begun := tt.want == "200"; err != nil || node.Spec.Unschedulable != begun || begun && len(request.Pods) != 1 {
			t.Errorf("%+v: cordoned %t, with %v (%v)", tt, node.Spec.Unschedulable, request, err)
		}
	}
}

func TestOnlyTheAgreedPlanIsCarriedOut(t *testing.T) {
	const moves = `{"moves": [{"uid": "1", "to": "h2"}]}`
	running := rebalance.State{Request: &rebalance.Request{ID: "first", Moves: []rebalance.Move{{Pod: "web"}}}}
	client := fake.NewSimpleClientset(running.In(nil))
	for _, tt := range []struct {
		route          func(*http.Request, kubernetes.Interface) (any, error)
		id, body, want string
	}{
		{beginRebalance, "", moves, `409 {"error":"pods are being rebalanced already`},
		{cancelRebalance, "other", "", "409"},
		{showRebalance, "", "", `200 {"running":true`},
		{cancelRebalance, "first", "", "200"},
		{showRebalance, "", "", `200 {"running":false`},
		{beginRebalance, "", `{}`, "400"},
		{beginRebalance, "", moves, `409 {"error":"the plan has changed`},
	} {
		if got := ask(tt.route, client, tt.id, tt.body); !strings.HasPrefix(got, tt.want) {
			t.Fatalf("got %s, want %s", got, tt.want)
		}
	}
}
