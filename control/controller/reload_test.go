package controller_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/control/rollout"
	"github.com/rundigitalplatform/rookery/control/rollout/reload"
	"github.com/rundigitalplatform/rookery/internal/testing/bubble"
)

func TestReload(t *testing.T) { bubble.Run(t, testReload) }

func testReload(t *testing.T) {
	c, ctx := newCluster(t), t.Context()
	stop := c.term()
	defer func() { stop() }()
	secrets, deployments := c.admin.CoreV1().Secrets("default"), c.admin.AppsV1().Deployments("default")
	set := func(value string) {
		_, err := secrets.Patch(ctx, "key", types.MergePatchType, fmt.Appendf(nil, `{"stringData":{"k":%q}}`, value), metav1.PatchOptions{})
		must(t, err)
	}
	patch := func(patch string) {
		_, err := deployments.Patch(ctx, "web", types.MergePatchType, []byte(patch), metav1.PatchOptions{})
		must(t, err)
	}
	stamp := func() string {
		d, err := deployments.Get(ctx, "web", metav1.GetOptions{})
		must(t, err)
		return d.Spec.Template.Annotations[reload.Annotation]
	}
	baseline := func() string {
		s, err := c.admin.CoreV1().Secrets("kube-system").Get(ctx, "rookery-reload", metav1.GetOptions{})
		if err != nil {
			return ""
		}
		return fmt.Sprint(s.Data)
	}
	_, err := secrets.Create(ctx, &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "key"}}, metav1.CreateOptions{})
	must(t, err)
	c.deploy("default", "web", 1)
	patch(`{"metadata":{"annotations":{"secret.reloader.stakater.com/reload":"key"}}}`)
	c.eventually("a baseline", func() bool { return baseline() != "" })
	first := baseline()
	if stamp() != "" {
		t.Fatal("restarted when it was annotated")
	}

	stop()
	set("while there is no leader")
	stop = c.term()
	c.eventually("a restart", func() bool { return stamp() != "" && baseline() != first })
	restarted, second := stamp(), baseline()

	// The long pause stands for the two seconds, which a loaded machine may need between two writes.
	patch(`{"metadata":{"annotations":{"deployment.reloader.stakater.com/pause-period":"1h"}}}`)
	set("with the template")
	patch(`{"spec":{"template":{"metadata":{"annotations":{"version":"2"}}}}}`)
	c.eventually("the new pods count as restarted", func() bool { return baseline() != second })
	patch(`{"metadata":{"annotations":{"deployment.reloader.stakater.com/pause-period":null}}}`)
	stop()
	stop = c.term()
	c.stays("no second restart, nor one by a new leader", 4*time.Second, func() bool { return stamp() == restarted })
}

func TestStatefulSetIsRolledBack(t *testing.T) { bubble.Run(t, testStatefulSetIsRolledBack) }

func testStatefulSetIsRolledBack(t *testing.T) {
	c, ctx := newCluster(t), t.Context()
	defer c.term()()
	sets, labels := c.admin.AppsV1().StatefulSets("default"), map[string]string{"app": "db"}
	set, err := sets.Create(ctx, &appsv1.StatefulSet{
		ObjectMeta: metav1.ObjectMeta{Name: "db", Annotations: map[string]string{rollout.UndoAnnotation: rollout.UndoAuto}},
		Spec: appsv1.StatefulSetSpec{
			Replicas: new(int32(2)), Selector: &metav1.LabelSelector{MatchLabels: labels},
			Template: corev1.PodTemplateSpec{
				ObjectMeta: metav1.ObjectMeta{Labels: labels},
				Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "c", Image: "example/db"}}},
			},
		},
	}, metav1.CreateOptions{})
	must(t, err)
	whole := func() bool {
		set, err = sets.Get(ctx, "db", metav1.GetOptions{})
		must(t, err)
		return set.Status.ReadyReplicas == 2 && set.Status.UpdatedReplicas == 2 && set.Status.ObservedGeneration == set.Generation
	}
	c.eventually("two pods", whole)
	const broken = `{"spec":{"template":{"metadata":{"annotations":{"test/waits":"CrashLoopBackOff"}}}}}`
	_, err = sets.Patch(ctx, "db", types.MergePatchType, []byte(broken), metav1.PatchOptions{})
	must(t, err)
	c.eventually("the old version is whole again", func() bool { return whole() && rollout.StatefulTakenBack(set) != "" })
	pods, err := c.admin.CoreV1().Pods("default").List(ctx, metav1.ListOptions{})
	must(t, err)
	if slices.ContainsFunc(pods.Items, func(pod corev1.Pod) bool { return pod.Annotations["test/waits"] != "" }) {
		t.Error("a pod of the failed version is left")
	}
}
