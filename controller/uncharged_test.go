package controller

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/podoptions"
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
