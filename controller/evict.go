package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"
	utilpod "k8s.io/kubernetes/pkg/util/pod"

	"github.com/rundigitalplatform/rookery/podoptions"
)

// evictLate is how long Kubernetes' taint eviction has to be first.
const evictLate = time.Second

// evict deletes the pods of a lost node that tolerate that no longer, and then gives them up. Kubernetes' taint
// eviction misses those of a node that was not ready before, as one that is shut down: it does not shorten a timer that
// runs. The node of an unfit peer has no taint for it.
func (h *health) evict(ctx context.Context, node *corev1.Node, pods []*corev1.Pod) (err error) {
	for _, pod := range pods {
		at, ever := evictedAt(pod, node)
		if owner := metav1.GetControllerOfNoCopy(pod); owner != nil && owner.Kind == "DaemonSet" && pod.DeletionTimestamp != nil {
			at, ever = time.Time{}, true // it is never evicted, and has no successor that could run beside it
		}
		if !ever || podoptions.Lost(pod) {
			continue
		}
		if in := time.Until(at.Add(evictLate)); in > 0 {
			if in < tick {
				time.AfterFunc(in, h.wake.wake)
			}
			continue
		}
		if pod.DeletionTimestamp != nil {
			err = errors.Join(err, h.giveUp(ctx, pod))
			continue
		}
		if failed := h.disrupt(ctx, pod); failed == nil {
			time.AfterFunc(evictLate, h.wake.wake) // to give it up, which frees its quota
		} else if !stale(failed) {
			err = errors.Join(err, fmt.Errorf("evict pod %s/%s: %w", pod.Namespace, pod.Name, failed))
		}
	}
	return err
}

// disrupt deletes a pod as the taint eviction does.
func (h *health) disrupt(ctx context.Context, pod *corev1.Pod) error {
	status := pod.Status.DeepCopy()
	podutil.UpdatePodCondition(status, &corev1.PodCondition{
		Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue, Reason: "DeletionByTaintManager",
		Message: "Its peer is unreachable, or cannot do its work.",
	})
	if _, _, _, err := utilpod.PatchPodStatus(ctx, h.client, pod.Namespace, pod.Name, pod.UID, pod.Status, *status); err != nil {
		return err
	}
	same := metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &pod.UID}}
	return h.client.CoreV1().Pods(pod.Namespace).Delete(ctx, pod.Name, same)
}

// giveUp marks a deleted pod of a lost node as [podoptions.Lost].
func (h *health) giveUp(ctx context.Context, pod *corev1.Pod) error {
	pod = pod.DeepCopy()
	podutil.UpdatePodCondition(&pod.Status, &corev1.PodCondition{
		Type: podoptions.LostCondition, Status: corev1.ConditionTrue, Reason: reasonUnknown,
		Message: "Its peer is unreachable, and cannot confirm that the pod has stopped.",
	})
	_, err := h.client.CoreV1().Pods(pod.Namespace).UpdateStatus(ctx, pod, metav1.UpdateOptions{})
	if err != nil && !stale(err) {
		return fmt.Errorf("mark pod %s/%s as lost: %w", pod.Namespace, pod.Name, err)
	}
	return nil
}

// evictedAt is when a pod's toleration of its node's being unreachable ends, if it has one that does. As in Kubernetes,
// the first that matches counts.
func evictedAt(pod *corev1.Pod, node *corev1.Node) (at time.Time, ever bool) {
	const effect = corev1.TaintEffectNoExecute
	for _, c := range node.Status.Conditions {
		if c.Type == corev1.NodeReady && c.Status == corev1.ConditionUnknown {
			at = c.LastTransitionTime.Time
		}
	}
	for _, t := range node.Spec.Taints {
		if t.Key == corev1.TaintNodeUnreachable && t.Effect == effect && t.TimeAdded != nil {
			at = t.TimeAdded.Time
		}
	}
	first := slices.IndexFunc(pod.Spec.Tolerations, func(t corev1.Toleration) bool {
		return (t.Key == "" || t.Key == corev1.TaintNodeUnreachable) && (t.Effect == "" || t.Effect == effect)
	})
	if at.IsZero() || first < 0 || pod.Spec.Tolerations[first].TolerationSeconds == nil {
		return time.Time{}, false
	}
	const year = 365 * 24 * 60 * 60 // more would overflow, and is as good as for ever
	seconds := *pod.Spec.Tolerations[first].TolerationSeconds
	return at.Add(time.Duration(seconds) * time.Second), seconds <= year
}
