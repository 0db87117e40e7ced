package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
)

func isGuest(obj any) bool {
	pod, is := obj.(*corev1.Pod)
	return is && podoptions.IsGuest(pod)
}

// runGuests evicts the pods that are [leftBehind], so that their successors are scheduled beside the owner.
func runGuests(ctx context.Context, e *env) error {
	w := newWaker()
	if err := w.on(allPodsOf(e)); err != nil {
		return err
	}
	if err := e.synced(ctx, allPodsOf(e)); err != nil {
		return err
	}
	events, stopEvents := newRecorder(e.client, "guests")
	defer stopEvents()
	why := eviction{"NetworkMoved", "The pod whose network it joins is on another peer now."}
	e.loop(ctx, w, nil, rareTick, func(ctx context.Context) (failures error) {
		pods := cached[corev1.Pod](allPodsOf(e))
		for _, pod := range pods {
			if !leftBehind(pod, pods) {
				continue
			}
			if err := e.disrupt(ctx, events, pod, why); err != nil && !stale(err) {
				failures = errors.Join(failures, fmt.Errorf("evict pod %s/%s: %w", pod.Namespace, pod.Name, err))
			}
		}
		return failures
	})
	return nil
}

// leftBehind tells whether a pod is a guest whose owners are all on other peers. One that is stopped keeps its files
// until it is started, and one without a controller would get no successor.
func leftBehind(guest *corev1.Pod, pods []*corev1.Pod) bool {
	if !podoptions.IsGuest(guest) || !isPlaced(guest) || podoptions.Stopped(guest) || metav1.GetControllerOfNoCopy(guest) == nil {
		return false
	}
	owners := slices.DeleteFunc(slices.Clone(pods), func(pod *corev1.Pod) bool { return !isPlaced(pod) || !podoptions.Joins(guest, pod) })
	return len(owners) > 0 && !slices.ContainsFunc(owners, func(pod *corev1.Pod) bool { return pod.Spec.NodeName == guest.Spec.NodeName })
}

func isPlaced(pod *corev1.Pod) bool {
	return pod.Spec.NodeName != "" && replica.Live(pod) && pod.Status.Phase != corev1.PodSucceeded
}
