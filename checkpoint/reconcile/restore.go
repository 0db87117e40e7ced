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
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/checkpoint"
	"github.com/rundigitalplatform/rookery/volume"
)

const (
	// abandonAfter is how long the deletion of a Checkpoint waits for its restore, which it leaves half done otherwise.
	abandonAfter = 2 * time.Minute
	// keptTime is how long a restore waits to learn the IDs of the replaced data. That is kept all the same.
	keptTime = 10 * time.Second
)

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
	if err := s.stopPods(ctx, cp); errors.As(err, new(*obstacle)) {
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
	if errors.As(err, new(*obstacle)) {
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
		message := "These claims have the data from before the update again: " + claimsOf(cp.Affected())
		if len(kept) > 0 {
			message += ". What they had is kept as " + strings.Join(kept, ", ") + ": `rookery volumes kept`"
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
			return notNow("pod %s/%s uses a volume, and nothing would create it again: delete it", pod.Namespace, pod.Name)
		default:
			return notNow("pod %s/%s uses a volume, and the %s %s would start it again at once: have that stop it",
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
	if err != nil || len(pods) == 0 {
		return err
	}
	for _, pod := range pods {
		if pod.DeletionTimestamp != nil || !gateable(&pod) {
			continue
		}
		err := s.API.CoreV1().Pods(pod.Namespace).Delete(ctx, pod.Name, *metav1.NewPreconditionDeleteOptions(string(pod.UID)))
		if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) {
			return notNow("pod %s cannot be deleted: %v", pod.Name, err)
		}
	}
	if err := foreign(pods); err != nil {
		return err
	}
	return notNow("pod %s on %s has not ended yet", pods[0].Name, cmp.Or(pods[0].Spec.NodeName, "no peer"))
}

// restoreVolumes orders the volumes back. Each is an obstacle until its primary has the snapshot in its place.
func (s *set) restoreVolumes(ctx context.Context, cp *checkpoint.Checkpoint) (kept []string, err error) {
	targets, err := s.targets(ctx, cp)
	if err != nil {
		return nil, err
	}
	alive := s.Alive()
	if pending := slices.DeleteFunc(slices.Clone(targets), func(t *target) bool { return t.back(alive) }); len(pending) > 0 {
		return nil, s.order(ctx, pending, alive)
	}
	for _, t := range targets {
		if err := s.confirm(ctx, t); err != nil {
			return nil, err
		}
	}
	for _, t := range targets {
		id, err := s.keptOf(ctx, t)
		if err != nil && s.since("kept "+string(cp.UID)) < keptTime {
			return nil, err
		} else if err != nil {
			s.Log.Warn("replaced data is kept, under an ID that is not known", "claim", t.record.Claim, "err", err)
		} else if id != "" && !slices.Contains(kept, id) {
			kept = append(kept, id)
		}
	}
	return kept, nil
}

// order writes the orders that volumes lack, and returns what the restore waits for.
func (s *set) order(ctx context.Context, pending []*target, alive []string) error {
	s.findHolders(ctx, pending)
	for _, t := range pending {
		if err := t.orderable(alive); err != nil {
			return err
		}
	}
	for t, from := range sources(pending) {
		if from == t.record.Restore {
			continue
		}
		metav1.SetMetaDataAnnotation(&t.pv.ObjectMeta, volume.RestoreAnnotation, volume.RestoreWord(from))
		if t.unattended {
			metav1.SetMetaDataAnnotation(&t.pv.ObjectMeta, volume.UnattendedAnnotation, from.Name)
		}
		if _, err := s.API.CoreV1().PersistentVolumes().Update(ctx, t.pv, metav1.UpdateOptions{}); err != nil {
			return fmt.Errorf("order the restore of volume %s: %w", t.pv.Name, err)
		}
	}
	return notNow("claim %s is not back yet", pending[0].Claim)
}

func (s *set) confirm(ctx context.Context, t *target) error {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	report, err := s.Peers.Heads(ctx, t.record.Primary(), []string{t.record.Name})
	if err != nil {
		return notNow("peer %s, which has claim %s, does not answer", t.record.Primary(), t.Claim)
	}
	if head := report.Heads[t.record.Name]; !t.record.Recent(head) || head.Epoch == 0 && head.Snapshot != t.ID {
		return notNow("claim %s is not back yet", t.Claim)
	}
	return nil
}

// keptOf is the ID under which a volume's replaced data is kept; "": nothing was replaced, or it was not to be had.
func (s *set) keptOf(ctx context.Context, t *target) (string, error) {
	peer, snapshot := t.replaced()
	if snapshot == "" || snapshot == t.ID {
		return "", nil
	}
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	id, err := s.Peers.KeptAs(ctx, peer, t.record.Name, snapshot)
	if err != nil {
		return "", notNow("peer %s does not say how it keeps what claim %s had: %v", peer, t.Claim, err)
	} else if id == "" {
		return "", notNow("peer %s has not put aside yet what claim %s had", peer, t.Claim)
	}
	return id, nil
}

// abandon withdraws the orders of a Checkpoint that is being deleted, and lets it go.
func (s *set) abandon(ctx context.Context, cp *checkpoint.Checkpoint) error {
	for _, v := range cp.Affected() {
		pv, err := s.API.CoreV1().PersistentVolumes().Get(ctx, v.Name, metav1.GetOptions{})
		if err == nil && volume.RecordOf(pv, nil).Restore.Snapshot == v.ID {
			delete(pv.Annotations, volume.RestoreAnnotation)
			_, err = s.API.CoreV1().PersistentVolumes().Update(ctx, pv, metav1.UpdateOptions{})
		}
		if err != nil && !apierrors.IsNotFound(err) {
			return fmt.Errorf("withdraw the restore of volume %s: %w", v.Name, err)
		}
	}
	s.tell(cp, corev1.EventTypeWarning, "RestoreAbandoned", "The Checkpoint was deleted during its restore ("+cp.Status.Message+
		"). Some claims may be back and others not: `rookery volumes kept` lists what was replaced")
	return s.unprotect(ctx, cp)
}
