package controller

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

func TestSnapshotsWaitForOtherWorkloadsOnlyIfThereMayBeSome(t *testing.T) {
	l := &lifter{since: map[types.UID]time.Time{"": time.Now().Add(time.Hour)}}
	for _, single := range []bool{false, true} {
		cp := &checkpoint.Checkpoint{Spec: checkpoint.Spec{By: checkpoint.ByCompose + "shop"}}
		if single {
			metav1.SetMetaDataAnnotation(&cp.ObjectMeta, checkpoint.SingleAnnotation, "true")
		}
		if gathered, err := l.gathered(t.Context(), cp, &corev1.Pod{}); gathered != single || err != nil {
			t.Errorf("single: %v, gathered: %v, %v", single, gathered, err)
		}
	}
}
