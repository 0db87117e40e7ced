package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/checkpoint"
)

// obstacle is why a restore cannot begin, or go on now, in the user's words.
type obstacle struct {
	text string
	gone bool // it never will
}

func (o *obstacle) Error() string { return o.text }

func gone(format string, args ...any) error { return &obstacle{fmt.Sprintf(format, args...), true} }

func notNow(format string, args ...any) error { return &obstacle{text: fmt.Sprintf(format, args...)} }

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
			return s.reply(ctx, cp, checkpoint.Answer{ID: id, At: first.At, Refused: first.Refused, Gone: first.Gone})
		}
	}
	s.beginning.Lock() // two restores of one volume must see each other
	defer s.beginning.Unlock()
	complete, err := agreed(together, namespaces, id)
	if err == nil && !complete {
		return nil // the client has not asked all of them yet
	}
	for i := 0; err == nil && i < len(together); i++ {
		err = s.restorable(ctx, together[i])
	}
	for i := 0; err == nil && i < len(together); i++ {
		err = s.protect(ctx, together[i])
	}
	answer := checkpoint.Answer{ID: id, At: metav1.Now()}
	if o := new(obstacle); errors.As(err, &o) {
		answer.Refused, answer.Gone = o.text, o.gone
	} else if err != nil {
		return err
	}
	return s.reply(ctx, cp, answer)
}

// protected tells whether a member was found restorable, and has been kept so.
func protected(cp *checkpoint.Checkpoint) bool {
	return cp.Status.Phase == checkpoint.Taken && slices.Contains(cp.Finalizers, protection)
}

// agreed tells whether the Checkpoints of all namespaces have a request. The error is why it cannot be carried out.
func agreed(together []*checkpoint.Checkpoint, namespaces []string, id string) (complete bool, err error) {
	if len(together) < len(namespaces) {
		return false, gone("the Checkpoint is not in all of the namespaces %v any more", namespaces)
	}
	complete = true
	for _, cp := range together {
		request := cp.Spec.Restore
		has := request != nil && request.ID == id && slices.Equal(including(request.Namespaces, cp.Namespace), namespaces)
		switch {
		case has && request.Release:
			return false, notNow("the request was withdrawn")
		case cp.Restored():
			return false, gone("Checkpoint %s was restored before", cp.Ref())
		case cp.Status.Phase != checkpoint.Taken:
			return false, gone("Checkpoint %s was not taken", cp.Ref())
		case cp.DeletionTimestamp != nil:
			return false, gone("Checkpoint %s is being deleted", cp.Ref())
		case cp.Status.Capture != together[0].Status.Capture:
			return false, gone("the Checkpoints %s and %s are of different moments", together[0].Ref(), cp.Ref())
		}
		complete = complete && has
	}
	return complete, nil
}

func (s *set) reply(ctx context.Context, cp *checkpoint.Checkpoint, answer checkpoint.Answer) error {
	err := s.write(ctx, cp, func(status *checkpoint.Status) {
		if status.Restore = &answer; answer.Refused == "" {
			status.Phase = checkpoint.Restoring
		}
	})
	if err == nil && answer.Refused != "" {
		s.tell(cp, corev1.EventTypeWarning, "RestoreRefused", "Nothing is restored: "+answer.Refused)
	}
	return err
}

// restorable returns an [obstacle] unless all volumes of a Checkpoint could go back now.
func (s *set) restorable(ctx context.Context, cp *checkpoint.Checkpoint) error {
	targets, err := s.targets(ctx, cp)
	if err != nil {
		return err
	}
	s.findHolders(ctx, targets)
	for _, t := range targets {
		if err := t.orderable(s.Alive()); err != nil {
			return err
		}
	}
	others, err := s.Checkpoints.List(ctx, cp.Namespace)
	if err != nil {
		return fmt.Errorf("list Checkpoints: %w", err)
	}
	for _, other := range others {
		begun := other.Holding() || other.Asks() && protected(other)
		if other.Name != cp.Name && begun && shareVolume(cp, other) {
			return notNow("Checkpoint %s is being restored, or is not released yet", other.Ref())
		}
	}
	pods, err := s.running(ctx, cp)
	if err != nil {
		return err
	}
	return foreign(pods)
}

func shareVolume(a, b *checkpoint.Checkpoint) bool {
	return slices.ContainsFunc(a.Status.Volumes, func(v checkpoint.Volume) bool {
		return slices.ContainsFunc(b.Status.Volumes, func(w checkpoint.Volume) bool { return v.Name == w.Name })
	})
}
