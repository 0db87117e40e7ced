package controller_test

import (
	"encoding/json"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/internal/testing/bubble"
)

func TestAJobsPodThatIsDeletedBeforeItHasAPeerGoes(t *testing.T) {
	bubble.Run(t, testAJobsPodThatIsDeletedBeforeItHasAPeerGoes)
}

func testAJobsPodThatIsDeletedBeforeItHasAPeerGoes(t *testing.T) {
	c, ctx := newCluster(t), t.Context()
	defer c.term()()
	var job batchv1.Job
	must(t, json.Unmarshal([]byte(`{"metadata": {"name": "waits"}, "spec": {"podReplacementPolicy": "Failed", "template": {"spec": {
		"restartPolicy": "Never", "nodeSelector": {"disk": "none"}, "containers": [{"name": "c", "image": "c"}]}}}}`), &job))
	_, err := c.admin.BatchV1().Jobs("default").Create(ctx, &job, metav1.CreateOptions{})
	must(t, err)
	pods := c.admin.CoreV1().Pods("default")
	var made *corev1.PodList
	c.eventually("the Job has a pod", func() bool {
		made, err = pods.List(ctx, metav1.ListOptions{})
		return err == nil && len(made.Items) == 1
	})
	must(t, pods.Delete(ctx, made.Items[0].Name, metav1.DeleteOptions{}))
	c.eventually("the pod is gone", func() bool {
		_, err := pods.Get(ctx, made.Items[0].Name, metav1.GetOptions{})
		return apierrors.IsNotFound(err)
	})
	c.eventually("the Job has another", func() bool {
		made, err = pods.List(ctx, metav1.ListOptions{})
		return err == nil && len(made.Items) == 1
	})
}
