package controller_test

import (
	"slices"
	"testing"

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
