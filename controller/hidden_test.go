package controller_test

import (
	"slices"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/controller"
	"github.com/rundigitalplatform/rookery/podoptions"
)

// The update begins while the old pod is still waited for, so it has to go on by itself when that is given up.
func TestRecreateDoesNotWaitForADeadPeer(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	defer c.term()()
	c.deploy("default", "web", 3)
	c.eventually("a pod on each node", func() bool { return c.spread("default", "web") == "1 1 1" })

	c.members.liveness(controller.Dead, "b")
	const update = `{"spec": {"strategy": {"type": "Recreate", "rollingUpdate": null},
		"template": {"metadata": {"labels": {"version": "2"}}}}}`
	_, err := c.admin.AppsV1().Deployments("default").
		Patch(t.Context(), "web", types.MergePatchType, []byte(update), metav1.PatchOptions{})
	must(t, err)
	pods := func(selector string) []corev1.Pod {
		list, err := c.admin.CoreV1().Pods("default").List(t.Context(), metav1.ListOptions{LabelSelector: selector})
		must(t, err)
		return list.Items
	}
	c.eventually("the new version", func() bool { return len(pods("version=2")) == 3 })
	old := pods("!version")
	if len(old) == 0 || slices.ContainsFunc(old, func(pod corev1.Pod) bool { return !podoptions.Lost(&pod) }) {
		t.Errorf("the old pods should be those of b, and lost: %+v", old)
	}
}

func TestADeletedPodOfADaemonSetIsLostWithItsPeer(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	defer c.term()()
	sets, set := c.admin.AppsV1().DaemonSets("default"), &appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Name: "log"}}
	set.Spec.Template.Labels = map[string]string{"app": "log"}
	set.Spec.Template.Spec.Containers = []corev1.Container{{Name: "main", Image: "example/log"}}
	set.Spec.Selector = &metav1.LabelSelector{MatchLabels: set.Spec.Template.Labels}
	_, err := sets.Create(t.Context(), set, metav1.CreateOptions{})
	must(t, err)
	c.eventually("a pod on each node", func() bool { return c.spread("default", "log") == "1 1 1" })

	c.members.liveness(controller.Dead, "b")
	const stop = `{"spec": {"template": {"spec": {"nodeSelector": {"stopped": "true"}}}}}`
	_, err = sets.Patch(t.Context(), "log", types.MergePatchType, []byte(stop), metav1.PatchOptions{})
	must(t, err)
	c.eventually("only a lost pod is left", func() bool {
		list, err := c.admin.CoreV1().Pods("default").List(t.Context(), metav1.ListOptions{})
		return err == nil && len(list.Items) == 1 && podoptions.Lost(&list.Items[0])
	})
}
