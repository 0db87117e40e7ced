package controller

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/replica/rerun"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

func TestAJobThatRunsAgainIsAPartOfTheUpdate(t *testing.T) {
	var cp checkpoint.Checkpoint
	cp.CreationTimestamp, cp.Spec.Armed, cp.Spec.By = metav1.Now().Rfc3339Copy(), true, "up"
	job := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{CreationTimestamp: metav1.NewTime(time.Now().Add(-time.Hour))}}
	before := cameWith(&cp, job)
	job.Annotations = map[string]string{rerun.Annotation: rerun.Now()}
	if after := cameWith(&cp, job); before || !after {
		t.Errorf("it is one before the order: %v, and after it: %v", before, after)
	}
}
