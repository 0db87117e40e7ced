package rewind

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// patience is how long a restore waits for a peer that has its data, and goes on after it was cancelled too late. It is
// longer than a failover, or the restart of a daemon.
const patience = time.Minute

// Steps returns the executor's plan for one run of a restore. It ends when the claims have the data. If it fails or is
// cancelled, what has not happened is called off, and the error says which claims are back.
func (r Restorer) Steps(p Plan) executor.Plan {
	w := &replacement{Restorer: r, plan: p}
	for _, item := range p.Items {
		if item.Volume != "" {
			w.targets = append(w.targets, item.Target)
		}
	}
	return executor.Plan{API: r.API, StopPods: w.quiesce, Commit: w.commit, Release: w.release, HandlesCancel: true}
}

// Discard deletes kept data. Its peers refuse that until no volume needs it, so it tries for a while.
func (r Restorer) Discard(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		err := r.Keeper.Discard(ctx, id)
		if err == nil {
			return nil
		} else if errors.Is(err, context.Canceled) || claims.Pause(ctx, claims.Poll) != nil {
			return fmt.Errorf("the kept data %s still takes room (%w): `rookery volumes discard %[1]s` deletes it", id, err)
		}
	}
}

// replacement is one run of a restore. It reserves all existing volumes, so that no further pod gets one; stops their
// pods; and only then orders them back. Until the first order it can be called off, and nothing is replaced.
type replacement struct {
	Restorer
	plan    Plan
	targets []Target

	states            []*State // of the targets, as quiesce has last read them
	reserved, ordered bool
	old               map[types.UID]bool // the pods that there were when all was reserved
}

// quiesce reserves the volumes that are not back yet, and waits until their pods have ended.
func (w *replacement) quiesce(ctx context.Context, run *executor.Run) (err error) {
	if w.states, err = w.Read(ctx, w.targets); err != nil {
		return err
	}
	w.ordered = slices.ContainsFunc(w.states, func(s *State) bool { return s.promoted() || s.ours() && s.Record.Restore.Peer != "" })
	if ended := run.Cancelled(); ended != nil && (!w.ordered || run.Lasted("cancelled", true, patience)) {
		return ended
	}
	pending := slices.DeleteFunc(slices.Clone(w.states), (*State).promoted)
	if len(pending) == 0 {
		return nil
	}
	w.reserved = w.reserved || run.Step() == operation.Commit
	if err := w.admit(pending); err != nil {
		return err
	}
	if err := w.Check(ctx, pending); run.Lasted("unfit", err != nil, patience) {
		return executor.Gone("%v", err)
	} else if err != nil {
		return err
	}
	if err := Vacate(ctx, run, pending); err != nil {
		return err
	}
	if !w.reserved {
		return w.reserve(ctx, run, pending)
	}
	return w.stopPods(ctx, run, pending)
}

// commit orders the volumes back, and then creates the new claims. A pod may have slipped past the reservation.
func (w *replacement) commit(ctx context.Context, run *executor.Run) error {
	if err := w.quiesce(ctx, run); err != nil {
		return err
	}
	if err := w.finish(ctx, run, w.states); err != nil {
		return err
	}
	for _, item := range w.plan.Items {
		if item.Volume == "" {
			if err := w.create(ctx, item); err != nil {
				return fmt.Errorf("create claim %s: %w", item.Shown(), err)
			}
			run.Say("Claim %s has the data now, on %s.", item.Shown(), w.holder(item))
		}
	}
	return nil
}

func (w *replacement) release(ctx context.Context, run *executor.Run, failure error) error {
	if failure != nil {
		return w.callOff(ctx, run, failure)
	}
	for _, id := range w.plan.Discard {
		if err := w.Discard(ctx, id); err != nil {
			return fmt.Errorf("the claims are restored, but %w", err)
		}
	}
	return nil
}

// ours tells whether a volume is reserved for its target's data, or ordered back to it.
func (s *State) ours() bool { return s.Record.Restore.Name == s.From.Name }

// admit refuses volumes that somebody else works on, or has restored since the plan was made.
func (w *replacement) admit(pending []*State) error {
	for _, s := range pending {
		switch {
		case volume.Doomed(s.PV) || s.PV.Status.Phase == v1.VolumeReleased:
			return executor.Gone("claim %s was deleted", s.Record.Shown())
		case s.ours():
		case w.reserved:
			return executor.Gone("it was cancelled for claim %s, or another restore has superseded it", s.Record.Shown())
		case s.Record.RestoredSince(s.Epoch):
			return executor.Gone("another restore has replaced the data of claim %s meanwhile: look at its restore points again",
				s.Record.Shown())
		case volume.Busy(s.PV, "") != nil:
			return volume.Busy(s.PV, "")
		}
	}
	return nil
}

func (w *replacement) reserve(ctx context.Context, run *executor.Run, pending []*State) error {
	for _, s := range pending {
		if s.ours() {
			continue
		}
		if err := run.Restore(ctx, s.PV, lifecycle.Source{Name: s.From.Name, Snapshot: s.From.Snapshot}, false); err != nil {
			return err
		}
	}
	w.reserved = true
	return executor.NotNow("the pods have not ended yet")
}

// finish orders the volumes back, waits until the peers have done all, and says how the restore is taken back.
func (w *replacement) finish(ctx context.Context, run *executor.Run, all []*State) error {
	away := slices.ContainsFunc(all, func(s *State) bool { return s.promoted() && !w.Alive(s.Record.Primary()) })
	if err := w.Advance(ctx, run, all); run.Lasted("away", away && err != nil, patience) {
		return executor.Gone("%v: bring it back, or restore again", err)
	} else if err != nil {
		return err
	}
	ids, unknown := w.Replaced(ctx, all)
	if !run.Lasted("kept", unknown != nil, KeptTime) && unknown != nil {
		return unknown
	}
	for _, s := range all {
		run.Say("Claim %s has the restored data, and its pods start.", s.Record.Shown())
	}
	if slices.ContainsFunc(all, func(s *State) bool { return s.Record.History[s.promotion()].Replaced.Snapshot == "" }) {
		unknown = errors.New("its peer was away, so it counts as left behind by a failover")
	}
	if len(ids) > 0 {
		run.Say("`rookery volumes restore kept/%s -n %s` brings back what was replaced.",
			strings.Join(ids, ",kept/"), path.Dir(all[0].Record.Claim))
	}
	if unknown != nil {
		run.Say("`rookery volumes points` will list what was replaced: %v.", unknown)
	}
	return nil
}

// callOff withdraws what has not happened, and returns cause with what has become of the claims.
func (w *replacement) callOff(ctx context.Context, run *executor.Run, cause error) error {
	failed := w.awaitStopped(ctx, run)
	if errors.As(failed, new(*executor.Obstacle)) {
		return failed
	}
	for _, t := range w.targets {
		failed = errors.Join(failed, run.WithdrawRestore(ctx, t.Volume, t.From.Snapshot))
	}
	var back []string
	for _, t := range w.targets {
		if now, err := w.Read(ctx, []Target{t}); err == nil && now[0].promoted() {
			back = append(back, now[0].Record.Shown())
		} else if !errors.As(err, new(*executor.Obstacle)) {
			failed = errors.Join(failed, err)
		}
	}
	switch {
	case apierrors.IsConflict(failed):
		return failed
	case failed != nil:
		return fmt.Errorf("restore: %w. It may still happen: `rookery status` says how the volumes are (%v)", cause, failed)
	case len(back) == 0:
		return fmt.Errorf("restore: %w. No claim's data was replaced by this restore", cause)
	}
	return fmt.Errorf("restore: %w. Only these claims were restored: %s. "+
		"`rookery volumes points` lists their previous data", cause, strings.Join(back, ", "))
}
