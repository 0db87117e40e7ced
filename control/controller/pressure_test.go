package controller_test

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/internal/testing/bubble"
)

// Pods keep off a peer under pressure even if they prefer it, unless no other suits them.
func TestAPeerUnderPressureIsTheLastChoice(t *testing.T) {
	bubble.Run(t, testAPeerUnderPressureIsTheLastChoice)
}

func testAPeerUnderPressureIsTheLastChoice(t *testing.T) {
	c := newCluster(t)
	defer c.term()()
	nodes := c.admin.CoreV1().Nodes()
	short := []byte(`{"status": {"conditions": [{"type": "DiskPressure", "status": "True"}]}}`)
	c.eventually("b is tainted", func() bool {
		b, err := nodes.Patch(t.Context(), "b", types.StrategicMergePatchType, short, metav1.PatchOptions{}, "status")
		return err == nil && slices.ContainsFunc(b.Spec.Taints, func(t corev1.Taint) bool { return t.Key == corev1.TaintNodeDiskPressure })
	})
	onB := corev1.NodeSelectorTerm{MatchFields: []corev1.NodeSelectorRequirement{{Key: "metadata.name", Operator: "In", Values: []string{"b"}}}}
	for name, affinity := range map[string]*corev1.NodeAffinity{
		"needs":   {RequiredDuringSchedulingIgnoredDuringExecution: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{onB}}},
		"prefers": {PreferredDuringSchedulingIgnoredDuringExecution: []corev1.PreferredSchedulingTerm{{Weight: 100, Preference: onB}}},
	} {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"app": name}}, Spec: corev1.PodSpec{
			Containers: []corev1.Container{{Name: "main", Image: "example/web"}}, Affinity: &corev1.Affinity{NodeAffinity: affinity},
			Tolerations: []corev1.Toleration{{Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectPreferNoSchedule}},
		}}
		c.eventually("the pod is created", func() bool { // once there is a ServiceAccount
			_, err := c.admin.CoreV1().Pods("default").Create(t.Context(), pod, metav1.CreateOptions{})
			return err == nil
		})
	}
	c.eventually("the pod that needs b runs there", func() bool { return c.count("default", "needs", "b") == 1 })
	c.eventually("the other runs elsewhere", func() bool { return c.count("default", "prefers", "a")+c.count("default", "prefers", "c") == 1 })
}
