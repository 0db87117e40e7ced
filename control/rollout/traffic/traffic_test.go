package traffic

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/control/rollout"
)

// trial is the ReplicaSet of a version that is tried with a share of the connections.
func trial(weight int) *appsv1.ReplicaSet {
	set := &appsv1.ReplicaSet{ObjectMeta: metav1.ObjectMeta{
		Namespace: "shop", Name: "web-new",
		Labels: map[string]string{
			appsv1.DefaultDeploymentUniqueLabelKey: "new", rollout.TrafficLabel: rollout.TrafficNew,
		},
		Annotations: map[string]string{rollout.MarkAnnotation: fmt.Sprintf(`{"hash":"new","weight":%d}`, weight)},
	}}
	set.Spec.Template.Labels = map[string]string{"app": "web"}
	return set
}

func TestConnectionsAreSplitAndAnswersAddedUp(t *testing.T) {
	changes := 0
	r := New(Config{
		Pods: corelisters.NewPodLister(cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)), Log: slog.New(slog.DiscardHandler),
		Changed: func() { changes++ }, Peers: func() []string { return []string{"h2", "silent"} },
		Ask: func(_ context.Context, peer string) (map[string]rollout.Answers, error) {
			if peer == "silent" {
				return nil, errors.New("no answer")
			}
			var theirs rollout.Answers
			theirs.New.Requests = 10
			return map[string]rollout.Answers{"shop/web-new": theirs}, nil
		},
	})
	svc := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "web"}}
	svc.Spec.Selector = map[string]string{"app": "web"}
	if s := r.Split(svc); s != nil {
		t.Errorf("without a rollout: %v", s.Weights)
	}
	if err := r.factory.Apps().V1().ReplicaSets().Informer().GetStore().Add(trial(20)); err != nil {
		t.Fatal(err)
	}
	s := r.Split(svc)
	if s == nil || !maps.Equal(s.Weights, map[string]int{"new": 20, "": 80}) || r.Split(svc) != s {
		t.Fatalf("%+v", s)
	}
	for pod, want := range map[string]string{"web-new-x": "new", "web-old-x": ""} { // the pods are not known yet
		group := s.Group(discoveryv1.Endpoint{TargetRef: &corev1.ObjectReference{Kind: "Pod", Name: pod}})
		if s.Answered(group, want == "new"); group != want {
			t.Errorf("%s is of version %q", pod, group)
		}
	}
	if a := r.Total(t.Context())["shop/web-new"]; a.New.Requests != 11 || a.New.Failed != 1 || a.Old.Requests != 1 {
		t.Errorf("%+v", a)
	}
	r.updated(trial(20), trial(20))
	r.updated(trial(20), trial(50))
	r.gone(trial(50))
	if changes != 2 || len(r.Counted()) > 0 {
		t.Errorf("%d changes, want 2; still counted: %v", changes, r.Counted())
	}
}
