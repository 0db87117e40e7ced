package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coreinformers "k8s.io/client-go/informers/core/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/record"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"
	utilpod "k8s.io/kubernetes/pkg/util/pod"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// evictLate makes up for the fraction of a second that the API drops from a time.
const evictLate = time.Second

// unreachable tells the taint for which [health.evict] evicts. Kubernetes' controller does not see it, since it knows no
// [reprieve], and never shortens the timer of a node that was not ready before.
func unreachable(t corev1.Taint) bool {
	return t.Key == corev1.TaintNodeUnreachable && t.Effect == corev1.TaintEffectNoExecute
}

// reachableNodes hides the taint [unreachable] of peers.
type reachableNodes struct {
	coreinformers.NodeInformer
	corelisters.NodeLister
}

func (r reachableNodes) Lister() corelisters.NodeLister { return r }

func (r reachableNodes) Get(name string) (*corev1.Node, error) {
	node, err := r.NodeLister.Get(name)
	if err == nil && ofPeer(node) {
		node = node.DeepCopy()
		node.Spec.Taints = slices.DeleteFunc(node.Spec.Taints, unreachable)
	}
	return node, err
}

// evict deletes a pod of a lost node if it tolerates that no longer, and then gives it up.
func (h *health) evict(ctx context.Context, node *corev1.Node, pod *corev1.Pod) error {
	at, ever := evictedAt(pod, node)
	if owner := metav1.GetControllerOfNoCopy(pod); owner != nil && owner.Kind == "DaemonSet" && pod.DeletionTimestamp != nil {
		at, ever = time.Time{}, true // it is never evicted, and has no successor that could run beside it
	}
	if !ever || givenUp(pod) {
		return nil
	}
	late := evictLate
	if pod.DeletionTimestamp == nil {
		late = cmp.Or(h.dropped[node.Name], late)
	}
	if in := time.Until(at.Add(late)); in > 0 {
		if in <= tick {
			time.AfterFunc(in, h.wake.wake)
		}
		return nil
	}
	if pod.DeletionTimestamp != nil {
		return h.setLost(ctx, pod, corev1.ConditionTrue, "Its peer is unreachable, and cannot confirm that the pod has stopped.")
	}
	if err := h.disrupt(ctx, h.events, pod, byTaint()); err == nil {
		time.AfterFunc(evictLate, h.wake.wake) // to give it up, which frees its quota
	} else if !stale(err) {
		return fmt.Errorf("evict pod %s/%s: %w", pod.Namespace, pod.Name, err)
	}
	return nil
}

// eviction is why a pod is deleted, as its condition DisruptionTarget says it.
type eviction struct{ reason, message string }

// byTaint has the reason of Kubernetes' taint eviction.
func byTaint() eviction {
	return eviction{"DeletionByTaintManager", "Its peer is unreachable, or cannot do its work."}
}

// disrupt deletes a pod as the taint eviction does.
func (e *env) disrupt(ctx context.Context, events record.EventRecorder, pod *corev1.Pod, why eviction) error {
	status := pod.Status.DeepCopy()
	podutil.UpdatePodCondition(status, &corev1.PodCondition{
		Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue, Reason: why.reason, Message: why.message,
	})
	if _, _, _, err := utilpod.PatchPodStatus(ctx, e.client, pod.Namespace, pod.Name, pod.UID, pod.Status, *status); err != nil {
		return err
	}
	if why == byTaint() {
		why = eviction{"TaintManagerEviction", fmt.Sprintf("Marking for deletion Pod %s/%s", pod.Namespace, pod.Name)}
	}
	events.Event(pod, corev1.EventTypeNormal, why.reason, why.message)
	same := metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &pod.UID}}
	return e.client.CoreV1().Pods(pod.Namespace).Delete(ctx, pod.Name, same)
}

// givenUp tells whether a pod is [podoptions.Lost], and its peer has not been back since.
func givenUp(pod *corev1.Pod) bool {
	_, lost := podutil.GetPodCondition(&pod.Status, podoptions.LostCondition)
	return podoptions.Lost(pod) && lost.Status == corev1.ConditionTrue
}

// reclaim has the lost pods of a node that is back count towards quotas again: they run for their grace period.
func (h *health) reclaim(ctx context.Context, node *corev1.Node) error {
	if status(node.Status.Conditions, corev1.NodeReady) != corev1.ConditionTrue {
		return nil
	}
	pods, err := podsOn(h.pods, node.Name)
	for _, pod := range pods {
		if givenUp(pod) {
			err = errors.Join(err, h.setLost(ctx, pod, corev1.ConditionFalse, "Its peer is back, and stops the pod."))
		}
	}
	return err
}

// setLost writes the [podoptions.LostCondition] of a deleted pod.
func (h *health) setLost(ctx context.Context, pod *corev1.Pod, is corev1.ConditionStatus, message string) error {
	pod = pod.DeepCopy()
	podutil.UpdatePodCondition(&pod.Status, &corev1.PodCondition{
		Type: podoptions.LostCondition, Status: is, Reason: reasonUnknown, Message: message,
	})
	_, err := h.client.CoreV1().Pods(pod.Namespace).UpdateStatus(ctx, pod, metav1.UpdateOptions{})
	if err != nil && !stale(err) {
		return fmt.Errorf("record whether pod %s/%s is lost: %w", pod.Namespace, pod.Name, err)
	}
	return nil
}

// evictedAt is when a pod's toleration of its node's being unreachable ends, if it ever does. As in Kubernetes,
// the first that matches counts.
func evictedAt(pod *corev1.Pod, node *corev1.Node) (at time.Time, ever bool) {
	const effect = corev1.TaintEffectNoExecute
	for _, c := range node.Status.Conditions {
		if c.Type == corev1.NodeReady && c.Status == corev1.ConditionUnknown {
			at = c.LastTransitionTime.Time
		}
	}
	for _, t := range node.Spec.Taints {
		if unreachable(t) && t.TimeAdded != nil {
			at = t.TimeAdded.Time
		}
	}
	first := slices.IndexFunc(pod.Spec.Tolerations, func(t corev1.Toleration) bool {
		return (t.Key == "" || t.Key == corev1.TaintNodeUnreachable) && (t.Effect == "" || t.Effect == effect)
	})
	if first < 0 {
		return at, !at.IsZero()
	}
	if at.IsZero() || pod.Spec.Tolerations[first].TolerationSeconds == nil {
		return time.Time{}, false
	}
	const year = 365 * 24 * 60 * 60 // more would overflow, and is as good as for ever
	seconds := *pod.Spec.Tolerations[first].TolerationSeconds
	return at.Add(time.Duration(seconds) * time.Second), seconds <= year
}
