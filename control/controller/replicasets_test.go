package controller

import (
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	appslisters "k8s.io/client-go/listers/apps/v1"
	"k8s.io/client-go/tools/cache"
)

// tenWanted is a ReplicaSet of ten that has eight pods, three of them ready, and then a change.
func tenWanted(change func(*appsv1.ReplicaSetStatus)) *appsv1.ReplicaSet {
	set := &appsv1.ReplicaSet{
		ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "web", UID: "1"},
		Spec:       appsv1.ReplicaSetSpec{Replicas: new(int32(10))},
		Status:     appsv1.ReplicaSetStatus{Replicas: 8, ReadyReplicas: 3, AvailableReplicas: 3},
	}
	change(&set.Status)
	return set
}

func TestOnlyProgressIsPaced(t *testing.T) {
	type status = appsv1.ReplicaSetStatus
	for _, tt := range []struct {
		what   string
		change func(*status)
		paced  bool
	}{
		{"one more pod", func(s *status) { s.Replicas++ }, true},
		{"one more is ready", func(s *status) { s.ReadyReplicas++ }, true},
		{"all are ready", func(s *status) { s.Replicas, s.ReadyReplicas = 10, 10 }, false},
		{"one less is ready", func(s *status) { s.Replicas, s.ReadyReplicas = 9, 2 }, false},
		{"one less is available", func(s *status) { s.AvailableReplicas-- }, false},
		{"one has gone", func(s *status) { s.Replicas-- }, false},
		{"another generation", func(s *status) { s.ObservedGeneration++ }, false},
		{"a failure", func(s *status) { s.Conditions = []appsv1.ReplicaSetCondition{{Type: appsv1.ReplicaSetReplicaFailure}} }, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			stored := cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)
			if err := stored.Add(tenWanted(func(*status) {})); err != nil {
				t.Fatal(err)
			}
			again := make(chan struct{}, 2)
			p := &pacer{
				sets: appslisters.NewReplicaSetLister(stored), recent: map[types.UID]bool{},
				controller: cache.ResourceEventHandlerFuncs{UpdateFunc: func(any, any) { again <- struct{}{} }},
			}
			began := time.Now()
			if p.skips(tenWanted(func(s *status) { s.Replicas++ })) {
				t.Error("the first progress is not written")
			}
			if have := p.skips(tenWanted(tt.change)); have != tt.paced {
				t.Errorf("%s: skipped %t", tt.what, have)
			}
			if <-again; time.Since(began) != progressEvery || p.skips(tenWanted(tt.change)) {
				t.Errorf("%s: the controller looks again after %s, or in vain", tt.what, time.Since(began))
			}
		})
	}
}
