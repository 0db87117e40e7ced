package controller_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/internal/testing/bubble"
	"github.com/rundigitalplatform/rookery/node/placement"
)

// The cluster's Nodes declare no features, as those of older peers.
func TestAPodWithOptionsWaitsForAPeerThatKnowsThem(t *testing.T) {
	bubble.Run(t, testAPodWithOptionsWaitsForAPeerThatKnowsThem)
}

func testAPodWithOptionsWaitsForAPeerThatKnowsThem(t *testing.T) {
	c := newCluster(t)
	defer c.term()()
	pods, pod := c.admin.CoreV1().Pods("default"), &corev1.Pod{ObjectMeta: metav1.ObjectMeta{
		Name: "web", Labels: map[string]string{"app": "web"}, Annotations: map[string]string{podoptions.Annotation: "{}"},
	}}
	pod.Spec.Containers = []corev1.Container{{Name: "main", Image: "example/web"}}
	c.eventually("the pod is created", func() bool { // once there is a ServiceAccount
		_, err := pods.Create(t.Context(), pod, metav1.CreateOptions{})
		return err == nil
	})
	c.eventually("it says why it waits", func() bool {
		now, err := pods.Get(t.Context(), "web", metav1.GetOptions{})
		return err == nil && len(now.Status.Conditions) > 0 && strings.Contains(now.Status.Conditions[0].Message, "too old")
	})
	upgrade := []byte(`{"status": {"declaredFeatures": ["` + placement.OptionsFeature + `"]}}`)
	_, err := c.admin.CoreV1().Nodes().Patch(t.Context(), "b", types.MergePatchType, upgrade, metav1.PatchOptions{}, "status")
	must(t, err)
	c.eventually("it runs on b", func() bool { return c.count("default", "web", "b") == 1 })
}
