package scheduler

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/kubernetes/pkg/scheduler/framework"
	"sigs.k8s.io/yaml"
)

func TestAGuestGoesWhereItsOwnerStays(t *testing.T) {
	parse := func(text string) (pod *corev1.Pod) {
		if err := yaml.UnmarshalStrict([]byte(text), &pod); err != nil {
			t.Fatal(err)
		}
		return pod
	}
	guest := parse(`metadata: {annotations: {rookery.io/options: '{"networkOf": {"app": "vpn"}}'}}`)
	for other, want := range map[string]bool{
		`metadata: {labels: {app: vpn}}`:                                            true,
		`metadata: {labels: {app: db}}`:                                             false,
		`metadata: {labels: {app: vpn}, namespace: other}`:                          false,
		`metadata: {labels: {app: vpn}, deletionTimestamp: "2026-01-01T00:00:00Z"}`: false,
	} {
		node := framework.NewNodeInfo(parse(other))
		if got := (guests{}).Filter(t.Context(), nil, guest, node); got.IsSuccess() != want {
			t.Errorf("beside %s: %v", other, got)
		}
		if got := (guests{}).Filter(t.Context(), nil, &corev1.Pod{}, node); !got.IsSuccess() {
			t.Errorf("a pod that is no guest, beside %s: %v", other, got)
		}
	}
}
