package apiserver_test

import (
	"net/http"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// A client waits for ever for an order that an earlier version's peer has got.
func TestNoOrderIsStoredThatAnOldPeerMayGet(t *testing.T) {
	p := start(t, raftstore.NewMemory())
	ctx, core := t.Context(), p.admin.CoreV1()
	join := func(name string, features ...string) {
		node := &corev1.Node{Name: name, Status: corev1.NodeStatus{DeclaredFeatures: features}}
		if _, err := core.Nodes().Create(ctx, node, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	stop := func(name, node string, want int) {
		t.Helper()
		pod := aPod(name)
		pod.Spec.NodeName, pod.Annotations = node, map[string]string{podoptions.Annotation: "{}"}
		if _, err := core.Pods("default").Create(ctx, pod, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		var code int
		refusal := core.RESTClient().Post().AbsPath(dockerwire.OrderPath("default", name, podoptions.VerbStop)).
			Body([]byte("{}")).Do(ctx).StatusCode(&code).Error()
		pod, err := core.Pods("default").Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			t.Fatal(err)
		}
		order := podoptions.OrderOf(pod, pod.Spec.Containers[0].Name)
		if code != want || (order.ID != "") != (want == http.StatusOK) {
			t.Errorf("%s: got %d (%v) and the order %+v, want %d", name, code, refusal, order, want)
		}
	}

	join("new", podoptions.OrdersFeature)
	stop("unbound-among-new", "", http.StatusOK)
	join("old")
	stop("on-new", "new", http.StatusOK)
	stop("on-removed", "removed", http.StatusOK)
	stop("on-old", "old", http.StatusNotImplemented)
	stop("unbound-beside-old", "", http.StatusNotImplemented)
}
