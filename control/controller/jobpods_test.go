package controller

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

func TestOnlyEvictedJobPodsThatAskForItAreLost(t *testing.T) {
	peers := map[string]lifecycle.Peer{"dead": {Dead: true}, "alive": {Alive: true}}
	for name, change := range map[string]func(*corev1.Pod){
		"lost":           func(*corev1.Pod) {},
		"fenced":         func(*corev1.Pod) {},
		"not evicted":    func(p *corev1.Pod) { p.DeletionTimestamp = nil },
		"on a live peer": func(p *corev1.Pod) { p.Spec.NodeName = "alive" },
		"of no Job":      func(p *corev1.Pod) { p.OwnerReferences = nil },
		"ended":          func(p *corev1.Pod) { p.Status.Phase = corev1.PodSucceeded },
		"no option":      func(p *corev1.Pod) { p.Annotations = nil },
	} {
		pod := &corev1.Pod{Spec: corev1.PodSpec{NodeName: "dead"}, ObjectMeta: metav1.ObjectMeta{
			DeletionTimestamp: new(metav1.Now()), OwnerReferences: []metav1.OwnerReference{{Kind: "Job", Controller: new(true)}},
			Annotations: map[string]string{podoptions.Annotation: `{"failWhenLost":true}`},
		}}
		change(pod)
		lost := lostJobPods([]*corev1.Pod{pod}, peers, func(*corev1.Pod) bool { return name == "fenced" })
		if (len(lost) == 1) != (name == "lost") {
			t.Errorf("%s: %d pods are lost", name, len(lost))
		}
	}
}
