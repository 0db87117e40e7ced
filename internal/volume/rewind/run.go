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

	"github.com/rundigitalplatform/rookery/internal/volume/claims"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// patience is how long a restore waits for a peer that has its data, and goes on after it was cancelled too late. It is
// longer than a failover, or the restart of a daemon.
const patience = time.Minute

var errInterrupted = errors.New("interrupted")

// Run carries a plan out, or the rest of it, and returns when the claims have the data. If it fails or ctx ends, what has
// not happened is called off, and the error says which claims are back.
func (r Restorer) Run(ctx context.Context, p Plan) error {
	w := &replacement{Restorer: r, since: map[string]time.Time{}}
	for _, item := range p.Items {
		if item.Volume != "" {
			w.targets = append(w.targets, item.Target)
		}
	}
	if len(w.targets) > 0 {
		if err := w.run(ctx); err != nil {
			return w.callOff(ctx, err)
		}
		ctx = context.WithoutCancel(ctx) // the rest belongs to what is back
	}
	for _, item := range p.Items {
		if item.Volume == "" {
			if err := r.create(ctx, item); err != nil {
				return fmt.Errorf("create claim %s: %w", item.Claim, err)
			}
			fmt.Fprintf(r.Out, "Claim %s has the data now, on %s.\n", item.Claim, r.holder(item))
		}
	}
	for _, id := range p.Discard {
		if err := r.Discard(ctx, id); err != nil {
			return fmt.Errorf("the claims are restored, but %w", err)
		}
	}
	return nil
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

// replacement is the restore of existing volumes. It reserves them all, so that no further pod gets one; stops their
// pods; and only then orders them back. Until the first order it can be called off, and nothing is replaced.
type replacement struct {
	Restorer
	targets []Target

	reserved, ordered bool
	old               map[types.UID]bool   // the pods that there were when all was reserved
	since             map[string]time.Time // see lasted
}

func (w *replacement) run(ctx context.Context) error {
	for {
		err := w.step(context.WithoutCancel(ctx), ctx.Err())
		if o, is := errors.AsType[*Obstacle](err); is && !o.Gone {
			w.Waits(o.Text)
		} else if !apierrors.IsConflict(err) {
			w.Waits("")
			return err
		}
		time.Sleep(claims.Poll)
	}
}

// lasted tells whether something has been so for that long, at each call.
func (w *replacement) lasted(what string, is bool, d time.Duration) bool {
	if !is {
		delete(w.since, what)
	} else if w.since[what].IsZero() {
		w.since[what] = time.Now()
	}
	return is && time.Since(w.since[what]) >= d
}

// step does what can be done now. ended is why the caller wants no more, or nil.
func (w *replacement) step(ctx context.Context, ended error) error {
	all, err := w.Read(ctx, w.targets)
	if err != nil {
		return err
	}
	w.ordered = slices.ContainsFunc(all, func(s *State) bool { return s.promoted() || s.ours() && s.Record.Restore.Peer != "" })
	switch over := w.lasted("ended", ended != nil, patience) || !w.ordered; {
	case over && errors.Is(ended, context.Canceled):
		return errInterrupted
	case over && ended != nil:
		return errors.New("timed out")
	}
	pending := slices.DeleteFunc(slices.Clone(all), (*State).promoted)
	if len(pending) == 0 {
		return w.finish(ctx, all)
	}
	if err := w.admit(pending); err != nil {
		return err
	}
	if err := w.Check(ctx, pending); w.lasted("unfit", err != nil, patience) {
		return Gone("%v", err)
	} else if err != nil {
		return err
	}
	if !w.reserved {
		return w.reserve(ctx, pending)
	}
	if err := w.stopPods(ctx, pending); err != nil {
		return err
	}
	return w.Advance(ctx, all)
}

// ours tells whether a volume is reserved for its target's data, or ordered back to it.
func (s *State) ours() bool { return s.Record.Restore.Name == s.From.Name }

// admit refuses volumes that somebody else works on, or has restored since the plan was made.
func (w *replacement) admit(pending []*State) error {
	for _, s := range pending {
		switch {
		case volume.Doomed(s.PV) || s.PV.Status.Phase == v1.VolumeReleased:
			return Gone("claim %s was deleted", s.Record.Claim)
		case s.ours():
		case w.reserved:
			return Gone("it was cancelled for claim %s, or another restore has superseded it", s.Record.Claim)
		case s.Record.RestoredSince(s.Epoch):
			return Gone("another restore has replaced the data of claim %s meanwhile: look at its restore points again",
				s.Record.Claim)
		case volume.Busy(s.PV, "") != nil:
			return volume.Busy(s.PV, "")
		}
	}
	return nil
}

// reserve gives volumes an order that names no peer. No peer carries that out, and none deletes the data that it names.
func (w *replacement) reserve(ctx context.Context, pending []*State) error {
	for _, s := range pending {
		if s.ours() {
			continue
		}
		if err := w.write(ctx, s, lifecycle.Source{Name: s.From.Name, Snapshot: s.From.Snapshot}); err != nil {
			return err
		}
	}
	w.reserved = true
	return NotNow("the pods have not ended yet")
}

// finish waits until the peers have done all, and says how the restore is taken back.
func (w *replacement) finish(ctx context.Context, all []*State) error {
	away := slices.ContainsFunc(all, func(s *State) bool { return !w.Alive(s.Record.Primary()) })
	if err := w.Advance(ctx, all); w.lasted("away", away && err != nil, patience) {
		return Gone("%v: bring it back, or restore again", err)
	} else if err != nil {
		return err
	}
	ids, unknown := w.Replaced(ctx, all)
	if !w.lasted("kept", unknown != nil, KeptTime) && unknown != nil {
		return unknown
	}
	for _, s := range all {
		fmt.Fprintf(w.Out, "Claim %s has the restored data, and its pods start.\n", s.Record.Claim)
	}
	if slices.ContainsFunc(all, func(s *State) bool { return s.Record.History[s.promotion()].Replaced.Snapshot == "" }) {
		unknown = errors.New("its peer was away, so it counts as left behind by a failover")
	}
	if len(ids) > 0 {
		fmt.Fprintf(w.Out, "`rookery volumes restore kept/%s -n %s` brings back what was replaced.\n",
			strings.Join(ids, ",kept/"), path.Dir(all[0].Record.Claim))
	}
	if unknown != nil {
		fmt.Fprintf(w.Out, "`rookery volumes points` will list what was replaced: %v.\n", unknown)
	}
	return nil
}

// callOff withdraws what has not happened, and returns cause with what has become of the claims.
func (w *replacement) callOff(ctx context.Context, cause error) error {
	failed := w.awaitStopped(context.WithoutCancel(ctx))
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), claims.UndoTime)
	defer cancel()
	for _, t := range w.targets {
		failed = errors.Join(failed, w.Withdraw(ctx, t.Volume, t.From.Snapshot))
	}
	var back []string
	for _, t := range w.targets {
		if now, err := w.Read(ctx, []Target{t}); err == nil && now[0].promoted() {
			back = append(back, now[0].Record.Claim)
		} else if !errors.As(err, new(*Obstacle)) {
			failed = errors.Join(failed, err)
		}
	}
	switch {
	case failed != nil:
		return fmt.Errorf("restore: %w. It may still happen: `rookery status` says how the volumes are (%v)", cause, failed)
	case len(back) == 0:
		return fmt.Errorf("restore: %w. No claim's data was replaced by this restore", cause)
	}
	return fmt.Errorf("restore: %w. Only these claims were restored: %s. "+
		"`rookery volumes points` lists their previous data", cause, strings.Join(back, ", "))
}
