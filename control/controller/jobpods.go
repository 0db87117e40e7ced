package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica/rerun"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// awaitedByJob tells whether a Job still waits for the pod's end. With a podFailurePolicy it takes only the phase
// Failed for that, and its finalizer keeps even a pod that was deleted by force.
func awaitedByJob(pod *corev1.Pod) bool {
	return slices.Contains(pod.Finalizers, batchv1.JobTrackingFinalizer) && !podutil.IsPodTerminal(pod)
}

// lostJobPods picks the pods of Jobs that were evicted from dead peers, and whose options ask not to wait for these.
// A fenced pod is not among them: it has to have stopped first.
func lostJobPods(pods []*corev1.Pod, peers map[string]lifecycle.Peer, fenced func(*corev1.Pod) bool) (lost []*corev1.Pod) {
	for _, pod := range pods {
		if pod.DeletionTimestamp == nil || !peers[pod.Spec.NodeName].Dead || !rerun.Applies(pod) || podutil.IsPodTerminal(pod) {
			continue
		}
		if options, err := podoptions.Of(pod.Annotations); err == nil && options.FailWhenLost && !fenced(pod) {
			lost = append(lost, pod)
		}
	}
	return lost
}

func (r *replacer) failLostJobPods(ctx context.Context, pods []*corev1.Pod, peers map[string]lifecycle.Peer) (err error) {
	fenced := func(pod *corev1.Pod) bool { return volume.RunsOnce(pod, r.claims, r.volumes) }
	for _, pod := range lostJobPods(pods, peers, fenced) {
		err = errors.Join(err, r.failJobPod(ctx, pod, "its peer is gone"))
	}
	return err
}

// failJobPod records the end of a Job's pod that no agent will report, as upstream's pod garbage collector does.
func (e *env) failJobPod(ctx context.Context, pod *corev1.Pod, why string) error {
	disrupted := corev1.PodCondition{
		Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue, Reason: "DeletionByPodGC", Message: why,
		LastTransitionTime: metav1.Now(),
	}
	// A patch, because the role of the pod garbage collector allows no update.
	patch, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"uid": pod.UID},
		"status":   corev1.PodStatus{Phase: corev1.PodFailed, Conditions: []corev1.PodCondition{disrupted}},
	})
	if err == nil {
		pods := e.client.CoreV1().Pods(pod.Namespace)
		_, err = pods.Patch(ctx, pod.Name, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status")
	}
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("mark pod %s/%s as failed: %w", pod.Namespace, pod.Name, err)
	}
	return nil
}
