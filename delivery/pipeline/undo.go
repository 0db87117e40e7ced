package pipeline

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/backoff"
	"github.com/rundigitalplatform/rookery/delivery"
	"github.com/rundigitalplatform/rookery/delivery/plan"
)

func (r *run) giveUp(ctx context.Context, reason string) error {
	checkpoints := r.status.Update.Checkpoints
	outcomes, err := r.Outcomes(ctx, checkpoints)
	if err != nil {
		return err
	}
	plan.GiveUp(r.source, reason, outcomes, time.Now())
	r.follow()
	r.memo.Done[plan.Watch] = true
	if r.status.Update.Phase == delivery.Failed {
		return r.Close(ctx, checkpoints)
	}
	return nil
}

// restore takes the data back. It tries for as long as it takes: the pods are held, and nothing else may happen to them.
func (r *run) restore(ctx context.Context) error {
	update := r.status.Update
	kept, err := r.Restore(ctx, update.Restore)
	if err == nil || errors.Is(err, ErrGone) {
		plan.Restored(r.status, kept, err, time.Now())
		r.follow()
	} else if ctx.Err() == nil {
		r.record(delivery.StepUndo, update.Name, err)
		r.mayRetry()
		backoff.Sleep(ctx, retryPause)
	}
	return ctx.Err()
}

// revert applies the good revision, and lets its pods start. If a part of it cannot be applied, the rest runs.
func (r *run) revert(ctx context.Context) error {
	update := r.status.Update
	unused := slices.DeleteFunc(slices.Clone(update.Checkpoints), func(c delivery.Checkpoint) bool {
		return slices.Contains(update.Restore, c)
	})
	if err := r.Close(ctx, unused); err != nil {
		return err
	}
	// An inventory has all that may exist, before it does.
	if items, err := r.Items(ctx, r.status.Current.Digest); err == nil { // else converge says why
		r.status.Inventory = plan.Union(r.status.Inventory, items)
		if err := r.save(ctx); err != nil {
			return err
		}
	}
	err := r.converge(ctx, *r.status.Current, true)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if !r.record(delivery.StepUndo, update.Name, err) && r.mayRetry() {
		backoff.Sleep(ctx, retryPause)
		return ctx.Err()
	}
	if err := errors.Join(r.Release(ctx, update.Restore), r.Close(ctx, update.Restore)); err != nil {
		return err
	}
	r.memo.Fingerprint = ""
	r.enter(delivery.Recovering)
	return nil
}
