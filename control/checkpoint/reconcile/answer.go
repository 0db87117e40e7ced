package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// answer begins or refuses the restores that members ask for. The first answer that is written is the commit point: the
// others with that request get the same one, also from another leader.
func (s *set) answer(ctx context.Context) error {
	for _, cp := range s.members {
		if !cp.Asks() {
			continue
		}
		if err := s.answerOne(ctx, cp); err != nil {
			return err
		}
	}
	return nil
}

func (s *set) answerOne(ctx context.Context, cp *checkpoint.Checkpoint) error {
	id, namespaces := cp.Spec.Restore.ID, including(cp.Spec.Restore.Namespaces, cp.Namespace)
	together := s.only(func(other *checkpoint.Checkpoint) bool { return slices.Contains(namespaces, other.Namespace) })
	for _, other := range together {
		if first := other.Status.Restore; first != nil && first.ID == id && (first.Refused != "" || protected(cp)) {
			selection, err := s.selection(ctx, cp)
			if err != nil {
				return err
			}
			return s.reply(ctx, cp, checkpoint.Answer{ID: id, At: first.At, Refused: first.Refused, Gone: first.Gone}, selection)
		}
	}
	s.beginning.Lock() // two restores of one volume must see each other
	defer s.beginning.Unlock()
	complete, err := agreed(together, namespaces, id)
	if err == nil && !complete {
		return nil // the client has not asked all of them yet
	}
	var selection checkpoint.Selection
	if err == nil {
		selection, err = s.reserve(ctx, together, cp)
	}
	if errors.Is(err, errUndecided) {
		s.within(250 * time.Millisecond)
		return nil
	}
	answer := checkpoint.Answer{ID: id, At: metav1.Now()}
	if o := new(executor.Obstacle); errors.As(err, &o) {
		answer.Refused, answer.Gone = o.Text, o.Gone
	} else if err != nil {
		return err
	}
	return s.reply(ctx, cp, answer, selection)
}

// probationTime is how long a request waits for running pods to crash, or to count as having served. Then their data stays.
const probationTime = 30 * time.Second

var errUndecided = errors.New("pods of the new version may be serving, " +
	"or another operation may be about to release the volumes")

// selection is what a member's request restores by the pods as they are now. They may have begun to serve since it was made.
func (s *set) selection(ctx context.Context, cp *checkpoint.Checkpoint) (checkpoint.Selection, error) {
	pods, err := s.Checkpoints.Pods(ctx, cp.Namespace)
	if err != nil {
		return checkpoint.Selection{}, err
	}
	now := *cp
	now.Status.Outcome, _ = cp.Observe(pods, time.Now())
	return now.Select(*cp.Spec.Restore), nil
}

// reserve protects the selections of all members, and returns that of one. It is a [executor.Obstacle] unless all could go back now.
func (s *set) reserve(ctx context.Context, together []*checkpoint.Checkpoint, of *checkpoint.Checkpoint) (
	own checkpoint.Selection, _ error) {
	claims := 0
	for _, cp := range together {
		selection, err := s.selection(ctx, cp)
		if err != nil {
			return own, err
		} else if selection.Probation && s.since("probation "+cp.Spec.Restore.ID) < probationTime {
			return own, errUndecided
		}
		begun := *cp
		begin(&begun.Status, checkpoint.Answer{}, selection)
		if err := s.lock(ctx, cp, selection.Claims); err != nil {
			return own, err
		}
		if err := s.restorable(ctx, &begun); err != nil {
			return own, err
		}
		if err := s.protect(ctx, cp, begun.Affected()); err != nil {
			return own, err
		}
		if claims += len(selection.Claims); cp == of {
			own = selection
		}
	}
	switch {
	case claims > 0:
		return own, nil
	case of.Spec.Restore.Unattended != "":
		return own, executor.Gone("a pod may have served requests with the volumes, so they are restored only on request")
	}
	return own, executor.Gone("Checkpoint %s has no such claim, or the claim was already restored", of.Ref())
}

// begin makes a status that of a restore which was accepted.
func begin(status *checkpoint.Status, answer checkpoint.Answer, selection checkpoint.Selection) {
	answer.Part = &selection.Part
	status.Phase, status.Restore = checkpoint.Restoring, &answer
	status.Outcome.Restored = new(cmp.Or(status.Outcome.Restored, answer.Part).With(selection.Part))
}

// protected tells whether a member was found restorable, and has been kept so.
func protected(cp *checkpoint.Checkpoint) bool {
	return cp.Restorable() && slices.Contains(cp.Finalizers, protection)
}

// agreed tells whether the Checkpoints of all namespaces have a request. The error is why it cannot be carried out.
func agreed(together []*checkpoint.Checkpoint, namespaces []string, id string) (complete bool, err error) {
	if len(together) < len(namespaces) {
		return false, executor.Gone("the Checkpoint is not in all of the namespaces %v any more", namespaces)
	}
	complete = true
	for _, cp := range together {
		request := cp.Spec.Restore
		has := request != nil && request.ID == id && slices.Equal(including(request.Namespaces, cp.Namespace), namespaces)
		switch {
		case has && request.Release && !request.DataOnly:
			return false, executor.NotNow("the request was withdrawn")
		case cp.Restored() && !cp.Restorable():
			return false, executor.Gone("Checkpoint %s was restored before", cp.Ref())
		case !cp.Restorable():
			return false, executor.Gone("Checkpoint %s was not taken", cp.Ref())
		case cp.DeletionTimestamp != nil:
			return false, executor.Gone("Checkpoint %s is being deleted", cp.Ref())
		case cp.Status.Capture != together[0].Status.Capture:
			return false, executor.Gone("the Checkpoints %s and %s were taken at different times", together[0].Ref(), cp.Ref())
		}
		complete = complete && has
	}
	return complete, nil
}

func (s *set) reply(ctx context.Context, cp *checkpoint.Checkpoint, answer checkpoint.Answer, of checkpoint.Selection) error {
	volumes, err := s.atPresentEpochs(ctx, cp, of.Claims)
	if err != nil {
		return err
	}
	err = s.write(ctx, cp, func(status *checkpoint.Status) {
		if status.Restore = &answer; answer.Refused == "" {
			status.Volumes = volumes
			begin(status, answer, of)
		}
	})
	if err == nil && answer.Refused != "" {
		s.tell(cp, corev1.EventTypeWarning, "RestoreRefused", "Nothing is restored: "+answer.Refused)
	}
	return err
}

// restorable returns a [executor.Obstacle] unless the affected volumes of a Checkpoint could go back now.
func (s *set) restorable(ctx context.Context, cp *checkpoint.Checkpoint) error {
	targets, err := s.targets(ctx, cp)
	if err != nil {
		return err
	}
	if err := s.volumes().Check(ctx, targets); err != nil {
		return err
	}
	for _, t := range targets {
		if busy := volume.Busy(t.PV, ""); busy != nil && !t.Unattended { // else the move gives way
			return executor.NotNow("%v", busy)
		}
		if t.Unattended && t.Record.RestoredSince(t.Epoch) {
			return executor.Gone("claim %s was restored by hand after the update began, "+
				"so it is rolled back only on request", t.Record.Shown())
		}
		if t.Unattended {
			if err := s.unshared(ctx, cp, t.Record.Claim); err != nil {
				return err
			}
		}
	}
	others, err := s.Checkpoints.List(ctx, cp.Namespace)
	if err != nil {
		return fmt.Errorf("list Checkpoints: %w", err)
	}
	for _, other := range others {
		begun := other.Holding() || other.Asks() && protected(other)
		if other.Name != cp.Name && begun && shareVolume(cp.Affected(), other.Affected()) {
			return executor.NotNow("Checkpoint %s is being restored, or is not released yet", other.Ref())
		}
		if cp.Spec.Restore.DataOnly && other.Spec.Armed && !other.Pending() && shareVolume(cp.Affected(), other.Affected()) {
			return executor.NotNow("the update of Checkpoint %s is under way: wait for its end, or undo it", other.Ref())
		}
	}
	pods, err := s.running(ctx, cp)
	if err != nil {
		return err
	}
	return foreign(pods)
}

func shareVolume(a, b []checkpoint.Volume) bool {
	return slices.ContainsFunc(a, func(v checkpoint.Volume) bool {
		return slices.ContainsFunc(b, func(w checkpoint.Volume) bool { return v.Name == w.Name })
	})
}
