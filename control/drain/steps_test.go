package drain

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

func TestDrainEvictsWhatWasAgreedAndWritesOnlyNews(t *testing.T) {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "h1"}, Spec: corev1.NodeSpec{Unschedulable: true}}
	node.Annotations = map[string]string{Annotation: Request{Pods: []types.UID{"web", "held", "ending"}}.String()}
	var pods []corev1.Pod
	for _, name := range []string{"held", "web", "ending", "late"} {
		pods = append(pods, corev1.Pod{Spec: corev1.PodSpec{NodeName: "h1"},
			ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name, UID: types.UID(name)}})
	}
	pods[2].DeletionTimestamp = new(metav1.Now())

	asked := make(chan string, 10)
	var written corev1.Node
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if w.Header().Set("Content-Type", "application/json"); r.Method == http.MethodGet {
			object := map[string]any{"h1": node, "pods": corev1.PodList{Items: pods}}[path.Base(r.URL.Path)]
			if object == nil {
				object = struct{}{}
			}
			if err := json.NewEncoder(w).Encode(object); err != nil {
				t.Error(err)
			}
			return
		}
		name, answer := path.Base(strings.TrimSuffix(r.URL.Path, "/eviction")), metav1.Status{Code: 200, Status: metav1.StatusSuccess}
		switch name {
		case "held":
			w.Header().Set("Retry-After", "10")
			answer = apierrors.NewTooManyRequests("cannot evict", 10).ErrStatus
			answer.Details.Causes = []metav1.StatusCause{{Type: policyv1.DisruptionBudgetCause, Message: "needs 2"}}
		case "h1":
			if err := json.NewDecoder(r.Body).Decode(&written); err != nil {
				t.Error(err)
			}
		}
		asked <- name
		answer.Kind, answer.APIVersion = "Status", "v1"
		w.WriteHeader(int(answer.Code))
		if err := json.NewEncoder(w).Encode(answer); err != nil {
			t.Error(err)
		}
	}))
	defer api.Close()
	client := kubernetes.NewForConfigOrDie(&rest.Config{Host: api.URL, QPS: -1})
	step := func(want string) {
		t.Helper()
		read := func(context.Context) (State, error) { return State{Pods: pods}, nil }
		err := executor.Advance(t.Context(), Steps(client, operation.Request{Name: "h1", ID: Request{}.ID()}, read))
		var got []string
		for len(asked) > 0 {
			got = append(got, <-asked)
		}
		if err != nil || strings.Join(got, " ") != want {
			t.Fatalf("wrote %v (%v), want %s", got, err, want)
		}
		node.Annotations = written.Annotations
	}

	step("held web h1")
	if r, err := RequestOf(node); err != nil || !r.Accepted || len(r.Refused) != 1 || r.Refused["held"] != "needs 2" {
		t.Fatalf("the request is %v (%v)", r, err)
	}
	pods = pods[:1]
	step("held")
	node.Spec.Unschedulable = false
	step("h1")
	if left := node.Annotations[Annotation]; left != "" {
		t.Errorf("an uncordoned node keeps %s", left)
	}
}
