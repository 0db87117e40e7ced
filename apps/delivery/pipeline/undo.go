package pipeline

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/plan"
	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// probation is how many looks an undo waits for pods that are ready to crash, or to count as having served.
const probation = 15

func (r *run) giveUp(ctx context.Context, reason string) error {
	checkpoints := r.status.Update.Checkpoints
	outcomes, err := r.Outcomes(ctx, checkpoints)
	unsettled := func(o plan.Outcome) bool { return o.Probation && plan.AtStake(r.source, []plan.Outcome{o}) }
	for i := 0; i < probation && slices.ContainsFunc(outcomes, unsettled) && backoff.Sleep(ctx, watchPause); i++ {
		outcomes, err = r.Outcomes(ctx, checkpoints)
	}
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	plan.Snapshotted(&r.status.Update.Revision, outcomes)
	plan.GiveUp(r.source, reason, outcomes, time.Now())
	r.follow()
	r.memo.Done[plan.Watch] = true
	if r.status.Update.Phase == delivery.Failed {
		return r.Close(ctx, checkpoints)
	}
	return nil
}

// restore takes the data back. One that has begun is waited for as long as it takes, one that cannot for the timeout.
func (r *run) restore(ctx context.Context) error {
	update := r.status.Update
	kept, err := r.Restore(ctx, update.Restore)
	r.mayRetry()
	patient := time.Duration(r.memo.Attempts)*retryPause < plan.Timeout(r.source.Spec)
	switch not, unchanged := errors.AsType[*NotRestoredError](err); {
	case ctx.Err() != nil:
	case err == nil:
		outcomes, err := r.Outcomes(ctx, update.Restore)
		if err != nil {
			return err
		}
		plan.Restored(r.status, outcomes, kept, time.Now())
	case unchanged && plan.Refuse(r.status, err):
		r.memo.Of, r.memo.Attempts = "", 0
		return nil
	case unchanged && !(not.Later && patient):
		plan.NotRestored(r.source, err, not.Later, time.Now())
	default:
		r.record(delivery.StepUndo, update.Name, err)
		backoff.Sleep(ctx, retryPause)
	}
	r.follow()
	return ctx.Err()
}

// revert applies the good revision, and lets its pods start. If a part of it cannot be applied, the rest runs.
func (r *run) revert(ctx context.Context) error {
	update := r.status.Update
	outcomes, err := r.Outcomes(ctx, update.Checkpoints)
	if err != nil {
		return err
	}
	unused := slices.DeleteFunc(slices.Clone(update.Checkpoints), func(c delivery.Checkpoint) bool {
		blocks := func(o plan.Outcome) bool { return o.Checkpoint == c && (o.Due || o.Blocked != "") }
		return slices.Contains(update.Restore, c) || slices.ContainsFunc(outcomes, blocks) // these hold pods back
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
	err = r.converge(ctx, *r.status.Current, true)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if !r.record(delivery.StepUndo, update.Name, err) && r.mayRetry() {
		backoff.Sleep(ctx, retryPause)
		return ctx.Err()
	}
	if err := errors.Join(r.Release(ctx, update.Restore), r.Close(ctx, update.Checkpoints)); err != nil {
		return err
	}
	r.memo.Fingerprint = ""
	r.enter(delivery.Recovering)
	return nil
}
