package reconcile

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// running are the pods that a restore stops, as far as they run or could start.
func (s *set) running(ctx context.Context, cp *checkpoint.Checkpoint) ([]corev1.Pod, error) {
	pods, err := s.API.CoreV1().Pods(cp.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the pods of namespace %s: %w", cp.Namespace, err)
	}
	alive := s.Alive()
	return slices.DeleteFunc(pods.Items, func(pod corev1.Pod) bool {
		if pod.DeletionTimestamp != nil && !slices.Contains(alive, pod.Spec.NodeName) && !cp.Mounts(&pod) {
			return true // it ends only when its peer is back. One with a volume is fenced, and then deleted by force
		}
		ended := pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
		return ended || checkpoint.Gated(&pod) || !cp.Stops(&pod)
	}), nil
}

// gateable tells whether a pod would be created again, and then wait at the gate. An operator's would start at once.
func gateable(pod *corev1.Pod) bool {
	owner := metav1.GetControllerOfNoCopy(pod)
	return owner != nil && (owner.APIVersion == "apps/v1" || owner.APIVersion == "batch/v1")
}

// foreign is an obstacle if there is a pod that only its user can stop.
func foreign(pods []corev1.Pod) error {
	for _, pod := range pods {
		switch owner := metav1.GetControllerOfNoCopy(&pod); {
		case gateable(&pod) || pod.DeletionTimestamp != nil:
		case owner == nil:
			return executor.NotNow("pod %s/%s uses a volume, and has no controller to recreate it: delete it",
				pod.Namespace, pod.Name)
		default:
			return executor.NotNow("pod %s/%s uses a volume, and the %s %s would start it again at once: scale that down first",
				pod.Namespace, pod.Name, owner.Kind, owner.Name)
		}
	}
	return nil
}

// stopPods deletes pods as an update does, without regard to PodDisruptionBudgets. Each is an obstacle until it is gone.
func (u undo) stopPods(ctx context.Context, run *executor.Run) error {
	pods, err := u.running(ctx, u.cp)
	if u.cp.Status.Phase == checkpoint.Held { // one that has come since has the restored data, and holds up nothing
		pods = slices.DeleteFunc(pods, func(pod corev1.Pod) bool { return !gateable(&pod) })
	}
	if err != nil {
		return err
	}
	return stop(ctx, run, pods)
}

func stop(ctx context.Context, run *executor.Run, pods []corev1.Pod) error {
	if len(pods) == 0 {
		return nil
	}
	for _, pod := range pods {
		if pod.DeletionTimestamp != nil || !gateable(&pod) {
			continue
		}
		if err := run.Stop(ctx, &pod, executor.Stopping{Delete: true}); err != nil {
			return executor.NotNow("pod %s cannot be deleted: %v", pod.Name, err)
		}
	}
	if err := foreign(pods); err != nil {
		return err
	}
	return executor.NotNow("pod %s on %s has not ended yet", pods[0].Name, cmp.Or(pods[0].Spec.NodeName, "no peer"))
}
