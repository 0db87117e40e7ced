package reconcile

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

// key names the Checkpoints that name each other. The zero key is the turn of retention.
type key struct{ name, namespaces string }

func keyOf(cp *checkpoint.Checkpoint) key {
	return key{cp.Name, strings.Join(including(cp.Spec.Namespaces, cp.Namespace), ",")}
}

// including returns namespaces in their order, or only a Checkpoint's own if they lack that.
func including(namespaces []string, own string) []string {
	if !slices.Contains(namespaces, own) {
		return []string{own}
	}
	return slices.Compact(slices.Sorted(slices.Values(namespaces)))
}

// set is one pass over the Checkpoints of a key.
type set struct {
	*reconciler
	*memory
	members []*checkpoint.Checkpoint // as they were last read or written
	again   time.Duration            // when the next pass is wanted; 0: after a change
}

// memory is what this term knows of a key beside the API. Time limits count from here, so that no clock that is set,
// and no time without a leader, uses them up.
type memory struct {
	first  map[string]time.Time
	taking attempts
}

// since is how long ago it was first called for something in this term.
func (m *memory) since(what string) time.Duration {
	if m.first[what].IsZero() {
		m.first[what] = time.Now()
	}
	return time.Since(m.first[what])
}

// within asks for another pass.
func (s *set) within(d time.Duration) {
	if s.again == 0 || d < s.again {
		s.again = d
	}
}

// read gets the members from the API: nothing is done to data because of what a cache says.
func (s *set) read(ctx context.Context, k key) error {
	for namespace := range strings.SplitSeq(k.namespaces, ",") {
		cp, err := s.Checkpoints.Get(ctx, checkpoint.Ref{Namespace: namespace, Name: k.name})
		if err != nil && !apierrors.IsNotFound(err) {
			return err
		}
		if err == nil && keyOf(cp) == k {
			s.members = append(s.members, cp)
		}
	}
	return nil
}

func (s *set) only(is func(*checkpoint.Checkpoint) bool) []*checkpoint.Checkpoint {
	return slices.DeleteFunc(slices.Clone(s.members), func(cp *checkpoint.Checkpoint) bool { return !is(cp) })
}

// write changes the status of a member, unless that stays the same or the member has changed since it was read.
// change replaces what it changes: slices and pointers are shared with the status before.
func (s *set) write(ctx context.Context, cp *checkpoint.Checkpoint, change func(*checkpoint.Status)) error {
	next := *cp
	if change(&next.Status); equality.Semantic.DeepEqual(next.Status, cp.Status) {
		return nil
	}
	if next.Status.Phase != cp.Status.Phase {
		next.Status.Since = metav1.Now()
	}
	written, err := s.Checkpoints.UpdateStatus(ctx, &next)
	if err != nil {
		return fmt.Errorf("write the status of Checkpoint %s: %w", cp.Ref(), err)
	}
	*cp = *written
	return nil
}

func (s *set) dropUnused(ctx context.Context) error {
	for _, cp := range s.only((*checkpoint.Checkpoint).Unused) {
		if err := s.Checkpoints.Delete(ctx, cp); err != nil && !apierrors.IsNotFound(err) {
			return fmt.Errorf("delete Checkpoint %s: %w", cp.Ref(), err)
		}
	}
	s.members = slices.DeleteFunc(s.members, (*checkpoint.Checkpoint).Unused)
	return nil
}

// tell makes an event of a Checkpoint, and logs it.
func (r *reconciler) tell(cp *checkpoint.Checkpoint, kind, reason, message string) {
	r.Log.Info("news of a Checkpoint", "checkpoint", cp.Ref().String(), "reason", reason, "message", message)
	r.Events.Event(&corev1.ObjectReference{
		APIVersion: checkpoint.APIVersion, Kind: checkpoint.Kind, Namespace: cp.Namespace, Name: cp.Name, UID: cp.UID,
	}, kind, reason, message)
}

// words is an error as one line.
func words(err error) string {
	if err == nil {
		return ""
	}
	return strings.ReplaceAll(err.Error(), "\n", "; ")
}

func claimsOf(volumes []checkpoint.Volume) string {
	var names []string
	for _, v := range volumes {
		names = append(names, v.Claim)
	}
	return strings.Join(names, ", ")
}
