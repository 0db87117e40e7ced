package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/volume/operation/claims"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
	"github.com/rundigitalplatform/rookery/volume/store/pools"
)

// evictFor is how long a PodDisruptionBudget may refuse.
const evictFor = time.Minute

// users are those who have the files of a volume that moves.
type users struct {
	p           *pooling
	name, claim string
	moving      *pools.Moving
	locked      bool     // the move has begun on the primary. That of a copy interrupts nothing, and takes no lock
	old         []v1.Pod // had the files when the copy was ready; nil until then
}

func (u *users) hold(ctx context.Context, do func() error) error {
	return u.p.v.Copier.Hold(ctx, u.name, do)
}

// evictable are the pods that have to end for a move, or why they must not.
func (u *users) evictable() ([]*v1.Pod, error) {
	pods, known := u.p.users(u.claim)
	if !known {
		return nil, errors.New("the peer does not know all its pods yet")
	}
	if !u.p.HasFiles(u.name) {
		return nil, nil
	}
	for _, pod := range pods {
		if metav1.GetControllerOf(pod) == nil && pod.DeletionTimestamp == nil {
			return nil, fmt.Errorf("pod %s has no controller to recreate it, so delete it", pod.Name)
		}
	}
	return pods, nil
}

// stop evicts the pods, and waits until they have ended. Their successors wait for the files.
func (u *users) stop(ctx context.Context, run *executor.Run) error {
	if u.old == nil {
		if err := u.vacate(ctx, run); err != nil {
			return err
		} else if err := u.moving.Reserve(ctx); err != nil {
			return err
		}
		pods, err := u.evictable()
		if len(pods) > 0 && !u.locked && u.p.isPrimary(u.name) {
			return fmt.Errorf("%w: its copy has become the primary meanwhile", pools.ErrBusy)
		}
		u.old = []v1.Pod{}
		for _, pod := range pods {
			u.old = append(u.old, *pod)
		}
		if err := cmp.Or(err, claims.EvictableTogether(ctx, u.p.v.Client, u.old)); err != nil {
			return err
		}
	}
	left, known := u.p.users(u.claim)
	left = slices.DeleteFunc(left, func(now *v1.Pod) bool {
		return !slices.ContainsFunc(u.old, func(was v1.Pod) bool { return was.UID == now.UID })
	})
	for _, pod := range left {
		if pod.DeletionTimestamp != nil {
			continue
		}
		if err := run.Evict(ctx, pod); err != nil && run.Lasted("refused", true, evictFor) {
			return executor.Gone("%v", err)
		} else if err != nil {
			return err
		}
		run.Say("Pod %s ends.", pod.Name)
	}
	if len(left) > 0 || !known {
		return executor.ErrPending
	}
	if slices.Contains(u.p.v.Binder.Volumes(), u.name) { // its folder would go on writing to the former pool
		u.p.v.Copier.Changed() // which wakes the binder
		return cmp.Or(u.vacate(ctx, run), executor.ErrPending)
	}
	return nil
}

// vacate waits for the programs that have files open in the volume's live folder, and has `rookery pools` name them.
func (u *users) vacate(ctx context.Context, run *executor.Run) error {
	err := run.Vacate(ctx, u.claim)
	u.p.mover.wait(u.name, err)
	return err
}
