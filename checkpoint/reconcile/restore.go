package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/checkpoint"
	"github.com/rundigitalplatform/rookery/internal/volume/claims"
	"github.com/rundigitalplatform/rookery/internal/volume/rewind"
)

// abandonAfter is how long the deletion of a Checkpoint waits for its restore, which it leaves half done otherwise.
const abandonAfter = 2 * time.Minute

// restore takes the next step of a member that is being restored, or is held.
func (s *set) restore(ctx context.Context, cp *checkpoint.Checkpoint) error {
	if cp.Status.Phase == checkpoint.Restoring {
		if cp.DeletionTimestamp != nil && s.since("deletion "+string(cp.UID)) > abandonAfter {
			return s.abandon(ctx, cp)
		}
		if err := s.goBack(ctx, cp); err != nil {
			return err
		}
	}
	if cp.Status.Phase != checkpoint.Held {
		return nil
	}
	s.within(time.Second) // nothing else would notice a pod that has slipped past the gate
	if err := s.stopPods(ctx, cp); errors.As(err, new(*rewind.Obstacle)) {
		return s.write(ctx, cp, func(status *checkpoint.Status) { status.Message = err.Error() })
	} else if err != nil {
		return err
	}
	return s.write(ctx, cp, func(status *checkpoint.Status) {
		if status.Message = ""; cp.Spec.Restore != nil && cp.Spec.Restore.Release {
			status.Phase = checkpoint.Released
		}
	})
}

// goBack stops the pods, has the volumes go back, and holds them. Once begun it only goes forwards: it waits for
// whatever it lacks, and no pod runs on a part of the volumes meanwhile.
func (s *set) goBack(ctx context.Context, cp *checkpoint.Checkpoint) error {
	var kept []string
	err := s.stopPods(ctx, cp)
	if err == nil {
		kept, err = s.restoreVolumes(ctx, cp)
	}
	if errors.As(err, new(*rewind.Obstacle)) {
		s.within(min(200*time.Millisecond+s.since("restore "+string(cp.UID))/20, 5*time.Second))
		return s.write(ctx, cp, func(status *checkpoint.Status) { status.Message = err.Error() })
	} else if err != nil {
		return err
	}
	answer := *cp.Status.Restore
	answer.Kept = kept
	err = s.write(ctx, cp, func(status *checkpoint.Status) {
		status.Phase, status.Message, status.Restore = checkpoint.Held, "", &answer
	})
	if err == nil {
		message := "These claims were restored to their state before the update: " + claimsOf(cp.Affected())
		if len(kept) > 0 {
			message += ". The replaced data is kept as " + strings.Join(kept, ", ") + ": `rookery volumes kept`"
		}
		s.tell(cp, corev1.EventTypeNormal, "Restored", message)
	}
	return err
}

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
			return rewind.NotNow("pod %s/%s uses a volume, and has no controller to recreate it: delete it",
				pod.Namespace, pod.Name)
		default:
			return rewind.NotNow("pod %s/%s uses a volume, and the %s %s would start it again at once: scale that down first",
				pod.Namespace, pod.Name, owner.Kind, owner.Name)
		}
	}
	return nil
}

// stopPods deletes pods as an update does, without regard to PodDisruptionBudgets. Each is an obstacle until it is gone.
func (s *set) stopPods(ctx context.Context, cp *checkpoint.Checkpoint) error {
	pods, err := s.running(ctx, cp)
	if cp.Status.Phase == checkpoint.Held { // one that has come since has the restored data, and holds up nothing
		pods = slices.DeleteFunc(pods, func(pod corev1.Pod) bool { return !gateable(&pod) })
	}
	if err != nil {
		return err
	}
	return s.stop(ctx, pods)
}

func (s *set) stop(ctx context.Context, pods []corev1.Pod) error {
	if len(pods) == 0 {
		return nil
	}
	for _, pod := range pods {
		if pod.DeletionTimestamp != nil || !gateable(&pod) {
			continue
		}
		if err := claims.Stop(ctx, s.API, &pod, claims.Stopping{Delete: true}); err != nil {
			return rewind.NotNow("pod %s cannot be deleted: %v", pod.Name, err)
		}
	}
	if err := foreign(pods); err != nil {
		return err
	}
	return rewind.NotNow("pod %s on %s has not ended yet", pods[0].Name, cmp.Or(pods[0].Spec.NodeName, "no peer"))
}

// restoreVolumes orders the volumes back. Each is an obstacle until its primary has the snapshot in its place.
func (s *set) restoreVolumes(ctx context.Context, cp *checkpoint.Checkpoint) (kept []string, err error) {
	targets, err := s.targets(ctx, cp)
	if err != nil {
		return nil, err
	}
	if err := s.volumes().Advance(ctx, targets); err != nil {
		pods, unlisted := s.volumes().Blocking(ctx, targets) // they keep their own data
		return nil, cmp.Or(unlisted, s.stop(ctx, pods), err)
	}
	kept, err = s.volumes().Replaced(ctx, targets)
	if err != nil && s.since("kept "+string(cp.UID)) >= rewind.KeptTime {
		s.Log.Warn("replaced data is kept, under an ID that is not known", "err", err)
		return kept, nil
	}
	return kept, err
}

// abandon withdraws the orders of a Checkpoint that is being deleted, and lets it go.
func (s *set) abandon(ctx context.Context, cp *checkpoint.Checkpoint) error {
	for _, v := range cp.Affected() {
		if err := s.volumes().Withdraw(ctx, v.Name, v.ID); err != nil {
			return err
		}
	}
	s.tell(cp, corev1.EventTypeWarning, "RestoreAbandoned", "The Checkpoint was deleted during its restore ("+cp.Status.Message+
		"). Some claims may be restored and others not: `rookery volumes kept` lists what was replaced")
	return s.unprotect(ctx, cp)
}
