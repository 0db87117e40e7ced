package controller

import (
	"errors"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

func TestALostPodThatNeverRanKeepsItsQuota(t *testing.T) {
	for phase, want := range map[corev1.PodPhase]bool{corev1.PodRunning: true, corev1.PodPending: false} {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{DeletionTimestamp: new(metav1.Now())}, Status: corev1.PodStatus{
			Phase: phase, Conditions: []corev1.PodCondition{{Type: podoptions.LostCondition, Status: corev1.ConditionTrue}},
		}}
		if uncharged(pod) != want {
			t.Errorf("%s: want %t", phase, want)
		}
	}
}

func TestALostPodCountsAgainWhenItsPeerIsBack(t *testing.T) {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "web", DeletionTimestamp: new(metav1.Now())}}
	pod.Spec.NodeName, pod.Status.Phase = "b", corev1.PodRunning
	pod.Status.Conditions = []corev1.PodCondition{{Type: podoptions.LostCondition, Status: corev1.ConditionTrue}}
	client, informer := fake.NewClientset(pod), cache.NewSharedIndexInformer(nil, pod, 0, cache.Indexers{})
	if err := errors.Join(indexPodsByNode(informer), informer.GetStore().Add(pod)); err != nil {
		t.Fatal(err)
	}
	h := &health{env: &env{client: client}, pods: informer.GetIndexer()}
	for _, ready := range []string{"Unknown", "True"} {
		err := h.carryOut(t.Context(), testNode(t, "b ready="+ready), verdict{})
		now, unread := client.CoreV1().Pods("").Get(t.Context(), pod.Name, metav1.GetOptions{})
		if err != nil || unread != nil || !podoptions.Lost(now) || uncharged(now) != (ready != "True") {
			t.Errorf("ready=%s: %v, %v, %v", ready, now.Status.Conditions, err, unread)
		}
	}
}
