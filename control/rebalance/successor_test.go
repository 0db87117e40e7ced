package rebalance

import (
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// The API refuses a pod that has both a node and a gate.
func TestAPodWithDependenciesMovesWithoutItsGate(t *testing.T) {
	set := &appsv1.ReplicaSet{}
	set.Spec.Template.Annotations = map[string]string{podoptions.Annotation: "{}"}
	set.Spec.Template.Spec.SchedulingGates = []corev1.PodSchedulingGate{{Name: podoptions.Gate}}
	pod := newSuccessor(set, &Active{})
	if _, resumes, _ := podoptions.Resumes(pod); !resumes || len(pod.Spec.SchedulingGates) > 0 {
		t.Errorf("the successor has %v and %v", pod.Annotations, pod.Spec.SchedulingGates)
	}
	w := &workload{set: set, Workload: health.Workload{Object: &appsv1.Deployment{}, Template: &set.Spec.Template}}
	if why := fixed(pod, w); why != "" {
		t.Errorf("it does not move: %s", why)
	}
	w.Template.Spec.SchedulingGates = append(w.Template.Spec.SchedulingGates, corev1.PodSchedulingGate{Name: "example.com/other"})
	if fixed(pod, w) == "" {
		t.Error("it moves in spite of another's gate")
	}
}
