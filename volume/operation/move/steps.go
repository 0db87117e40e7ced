package move

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/alias/lookup"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// steps are those of one run of a move. The volumes that move are those of the locked claims.
type steps struct {
	*Move
	needless bool          // all was on the target already
	synced   *claims.Group // the group as it was when the copies were in sync
	evicted  []types.UID
	stays    bool // a successor is bound to another peer, and the volumes follow that
}

// lock checks the group, which may have grown since the move was submitted, and sets the target of its volumes.
func (s *steps) lock(ctx context.Context, run *executor.Run) error {
	g, err := s.check(ctx)
	if err != nil {
		return err
	}
	volumes, locked := g.VolumesOff(s.To), slices.Clone(run.Claims())
	if s.needless = len(volumes)+len(g.PodsOff(s.To)) == 0; s.needless {
		run.Say("The volume of claim %s is on %s already.", s.shown(ctx, s.Claim), s.To)
		return nil
	}
	for _, v := range volumes {
		if key := claimref.Key(v.Claim, s.Namespace); !slices.Contains(locked, key) {
			locked = append(locked, key)
		}
	}
	if err := run.Lock(locked...); err != nil {
		return err
	}
	s.announce(run, g)
	if err := s.verify(ctx, run, volumes); err != nil {
		return err
	}
	for _, v := range volumes {
		if err := run.Retarget(ctx, v.PV.Name, "", s.To); err != nil {
			return fmt.Errorf("could not request the move of claim %s: %w", v.Shown(), err)
		}
	}
	return nil
}

// announce says what moves, if that is more than the one volume and its one pod.
func (s *steps) announce(run *executor.Run, g claims.Group) {
	if len(g.Volumes) < 2 && len(g.Pods) < 2 {
		return
	}
	run.Say("These are used together, so they all move to %s:", s.To)
	for _, v := range g.Volumes {
		run.Say("  claim %s", v.Shown())
	}
	for _, pod := range g.Pods {
		run.Say("  pod %s", claimref.Relative(&pod, s.Namespace))
	}
}

// catchUp waits until the copies on the target are in sync, so that only the last changes are left to send.
func (s *steps) catchUp(ctx context.Context, run *executor.Run) error {
	left, err := s.remaining(ctx, run)
	if err != nil || !slices.ContainsFunc(left, func(v claims.Claimed) bool { return volume.CatchingUp(v.PV, s.To) }) {
		return err
	}
	run.Say("The data is copied to %s first. No pod ends until that copy is in sync.", s.To)
	return executor.ErrPending
}

func (s *steps) evict(ctx context.Context, run *executor.Run) error {
	if left, err := s.remaining(ctx, run); err != nil { // a budget may refuse for long
		return err
	} else if err := s.vacate(ctx, run, left); err != nil {
		return err
	}
	if s.synced == nil {
		g, err := s.check(ctx) // again: the pods may be others by now
		if err != nil {
			return err
		}
		s.synced = &g
	}
	for _, pod := range s.synced.PodsOff(s.To)[len(s.evicted):] {
		if err := run.Evict(ctx, &pod); err != nil {
			return err
		}
		run.Say("Pod %s ends on %s.", claimref.Relative(&pod, s.Namespace), pod.Spec.NodeName)
		s.evicted = append(s.evicted, pod.UID)
	}
	return nil
}

// arrive waits until the volumes are on the target, or a new pod shows that they will not stay there.
func (s *steps) arrive(ctx context.Context, run *executor.Run) error {
	if err := s.checkSuccessors(ctx, run); err != nil || s.needless {
		return err
	}
	if left, err := s.remaining(ctx, run); err != nil {
		return err
	} else if len(left) > 0 {
		return cmp.Or(s.vacate(ctx, run, left), executor.ErrPending)
	}
	for _, key := range run.Claims() {
		run.Say("The volume of claim %s is on %s now, with all that was written.", s.shown(ctx, key), s.To)
	}
	return nil
}

// vacate waits for the programs that have files open in the volumes' live folders.
func (s *steps) vacate(ctx context.Context, run *executor.Run, volumes []claims.Claimed) error {
	var keys []string
	for _, v := range volumes {
		keys = append(keys, claimref.Key(v.Claim, s.Namespace))
	}
	return run.Vacate(ctx, keys...)
}

func (s *steps) shown(ctx context.Context, ref string) string {
	return lookup.Claim(ctx, s.API, s.Namespace, ref)
}

// remaining returns the volumes that are not on the target yet, or why they will not get there.
func (s *steps) remaining(ctx context.Context, run *executor.Run) (left []claims.Claimed, err error) {
	var dropped error
	for _, key := range run.Claims() {
		v := claims.Claimed{Claim: strings.TrimPrefix(key, s.Namespace+"/")}
		if v.PV, err = claims.Volume(ctx, s.API, path.Dir(key), path.Base(key)); err != nil {
			return nil, fmt.Errorf("read the volume of claim %s: %w", s.shown(ctx, key), err)
		}
		if volume.Home(v.PV) == s.To {
			continue
		}
		if left = append(left, v); v.PV.Annotations[volume.TargetAnnotation] != s.To {
			dropped = fmt.Errorf("the volume of claim %s is no longer moving to %s: a peer has failed, "+
				"or somebody has cancelled the move", v.Shown(), s.To)
		}
	}
	if len(left) == 0 {
		return nil, nil
	}
	_, away := claims.ReadyNode(ctx, s.API, s.To)
	return left, cmp.Or(away, s.checkSources(ctx, left), claims.Group{Volumes: left}.Busy(s.To), dropped)
}

// checkSuccessors is an error if the scheduler has put a new pod of the volumes on another peer than the target.
func (s *steps) checkSuccessors(ctx context.Context, run *executor.Run) error {
	pods, err := claims.Pods(ctx, s.API, "", run.Claims()...)
	for _, pod := range pods {
		node := pod.Spec.NodeName
		if node == "" || node == s.To || slices.Contains(s.evicted, pod.UID) || pod.DeletionTimestamp != nil {
			continue
		}
		s.stays = true
		if err := s.checkTarget(ctx); err != nil {
			return fmt.Errorf("pod %s is on %s instead: %w", pod.Name, node, err)
		}
		return fmt.Errorf("the scheduler has put pod %s on %s: see whether %s has room for it, and suits its "+
			"nodeSelector, affinity and tolerations", pod.Name, node, s.To)
	}
	return err
}

// callOff takes the targets back after a failure, so that the move does not happen some time later. It returns the
// failure with what became of the volumes.
func (s *steps) callOff(ctx context.Context, run *executor.Run, failure error) error {
	if len(run.Claims()) == 0 {
		return failure
	} else if errors.Is(failure, executor.ErrTimeout) {
		failure = errors.New("--timeout is over: `rookery volumes` shows whether the other peer has a copy yet")
	}
	var lines []string
	for _, key := range run.Claims() {
		pv, err := claims.Volume(ctx, s.API, path.Dir(key), path.Base(key))
		if err == nil {
			err = run.Retarget(ctx, pv.Name, s.To, "")
		}
		if apierrors.IsConflict(err) {
			return err
		} else if err != nil {
			lines = append(lines, fmt.Sprintf("The volume of claim %s may still move: %v.", s.shown(ctx, key), err))
		} else {
			lines = append(lines, fmt.Sprintf("The volume of claim %s is on %s.", s.shown(ctx, key), volume.Home(pv)))
		}
	}
	byEarlierRun := s.synced == nil && run.Step() == operation.Commit
	if (len(s.evicted) > 0 || byEarlierRun) && !s.stays {
		return fmt.Errorf("%w\n%s\nThe move was cancelled, but it may still happen: pods have stopped, "+
			"and volumes follow their replacements, which may be on %s already. `rookery volumes` shows where they end "+
			"up, and `rookery volumes move` brings them back", failure, strings.Join(lines, "\n"), s.To)
	}
	return fmt.Errorf("%w\nThe move was cancelled; volumes follow their pods.\n%s", failure, strings.Join(lines, "\n"))
}
