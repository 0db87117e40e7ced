package apiserver_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/raftstore"
)

func TestAFencedPodIsNotShownAsReady(t *testing.T) {
	p := start(t, raftstore.NewMemory(), func(c *apiserver.Config) {
		c.Fenced = func(_, name string) bool { return name == "db" }
	})
	ctx, pods := t.Context(), p.admin.CoreV1().Pods("default")
	for _, name := range []string{"db", "web"} {
		pod, err := pods.Create(ctx, aPod(name), metav1.CreateOptions{})
		if err != nil {
			t.Fatal(err)
		}
		pod.Status.Phase = corev1.PodRunning
		pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
		if _, err := pods.UpdateStatus(ctx, pod, metav1.UpdateOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	if db, err := pods.Get(ctx, "db", metav1.GetOptions{}); err != nil || podutil.IsPodReady(db) || db.Status.Reason != "Fenced" {
		t.Errorf("get: %+v, %v", db.Status, err)
	}
	for _, version := range []string{"", "0"} { // the second fills caches, and has what is stored
		list, err := pods.List(ctx, metav1.ListOptions{ResourceVersion: version})
		if err != nil || podutil.IsPodReady(&list.Items[0]) != (version == "0") || !podutil.IsPodReady(&list.Items[1]) {
			t.Errorf("list at %q: %+v, %v", version, list, err)
		}
	}
}
