package pipeline

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/plan"
	"github.com/rundigitalplatform/rookery/internal/backoff"
)

const (
	// attempts is how often a revision is applied before an error counts, with retryPause between them. A webhook that
	// is starting, or an election, is over by then.
	attempts   = 3
	retryPause = 5 * time.Second
	// watchPause is the time between two looks at an update's health.
	watchPause = time.Second
)

// begin checks the next revision once more, since it may have waited for days, and starts its update.
func (r *run) begin(ctx context.Context) error {
	next := r.status.Next
	preview, err := r.Preview(ctx, next.Digest)
	if !r.record(delivery.StepCheck, next.Name, err) || !r.record(delivery.StepImages, next.Name, r.Pull(ctx, next.Digest)) {
		return ctx.Err()
	}
	ailing := r.ailing(ctx)
	if update := r.status.Update; update != nil {
		if err := r.Close(ctx, update.Checkpoints); err != nil {
			return err
		}
	}
	plan.Started(r.status, preview, ailing, time.Now())
	r.disposable = false
	return ctx.Err()
}

// ailing takes health that cannot be read for bad health: an update may have broken the server of a kind, and has to
// be undone or replaced all the same. That is never excused.
func (r *run) ailing(ctx context.Context) []plan.Ailment {
	ailing, err := r.Health(ctx, r.status.Inventory)
	if err != nil {
		return []plan.Ailment{{Why: "its health cannot be read: " + err.Error()}}
	}
	return ailing
}

// prepare arms the checkpoints. If the data that an undo would need cannot be saved, the revision waits.
func (r *run) prepare(ctx context.Context) error {
	update, policy := r.status.Update, r.source.Spec.Undo
	preview, err := r.Preview(ctx, update.Digest)
	if err == nil {
		update.Checkpoints, err = r.Arm(ctx, r.checkpointName(), preview.Workloads)
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err == nil:
	case policy == delivery.UndoVersion || policy == delivery.UndoNever:
		r.log.Warn("update goes on without a checkpoint", "revision", update.Name, "error", err)
	default:
		plan.Postpone(r.status, failure(delivery.StepCheckpoint, update.Name,
			fmt.Errorf("%w; with the undo policy Version, the update proceeds without a snapshot", err)))
		r.memo.Done[plan.Begin] = true
		return nil
	}
	plan.Prepared(r.status, preview, time.Now())
	return nil
}

// checkpointName is the same for each attempt to prepare an update, and differs between updates.
func (r *run) checkpointName() string {
	update := r.status.Update
	sum := sha256.Sum256(fmt.Append(nil, r.source.Namespace, update.Digest, update.Applied.Unix()))
	return fmt.Sprintf("%.40s-%x", r.source.Name, sum[:5])
}

func (r *run) apply(ctx context.Context) error {
	update := r.status.Update
	err := r.converge(ctx, update.Revision, false)
	switch {
	case r.record(delivery.StepApply, update.Name, err):
		r.enter(delivery.Watching)
	case ctx.Err() != nil || update.Phase == delivery.Failed:
	case !plan.Final(*r.status) && r.mayRetry():
		backoff.Sleep(ctx, retryPause)
	default:
		return r.giveUp(ctx, "it could not be applied: "+err.Error())
	}
	return ctx.Err()
}

// converge applies a revision and prunes what it lacks.
func (r *run) converge(ctx context.Context, revision delivery.Revision, revert bool) error {
	limited, cancel := context.WithTimeout(ctx, plan.Timeout(r.source.Spec))
	defer cancel()
	err := r.Apply(limited, revision.Digest, revert)
	if err != nil && !revert { // an undo goes as far as it can
		return err
	}
	items, itemsErr := r.Items(ctx, revision.Digest)
	if itemsErr != nil {
		return errors.Join(err, itemsErr)
	}
	r.status.Retained = plan.Without(plan.Union(r.status.Retained, r.status.Inventory), items)
	r.status.Inventory = items
	if r.status.Update != nil {
		r.status.Pruned = nil
	}
	r.prune(ctx, revision, false)
	return err
}

// prune deletes what it may of Status.Retained. What it fails to delete stays there, and is tried again as drift.
func (r *run) prune(ctx context.Context, revision delivery.Revision, withData bool) {
	var retained []delivery.Item
	var err error
	if r.source.Spec.Prune != delivery.PruneNever && len(r.status.Retained) > 0 {
		retained, err = r.Prune(ctx, r.status.Retained, withData)
	}
	if r.record(delivery.StepPrune, revision.Name, err) {
		for _, item := range plan.Without(r.status.Retained, retained) {
			if withData && item.Kind == "PersistentVolumeClaim" {
				r.status.Pruned = append(r.status.Pruned, item)
			}
		}
		// In the same order, and then what stays of a release or a project.
		r.status.Retained = plan.Union(plan.Without(r.status.Retained, plan.Without(r.status.Retained, retained)), retained)
	}
}

func (r *run) watch(ctx context.Context) error {
	update := r.status.Update
	if !r.looked.IsZero() && update.Phase != delivery.Failed {
		backoff.Sleep(ctx, watchPause)
	}
	ailing := r.ailing(ctx)
	outcomes, err := r.Outcomes(ctx, update.Checkpoints)
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	if update.Phase == delivery.Failed {
		plan.Revive(r.status, ailing, time.Now())
		return nil
	}
	elapsed := time.Duration(0)
	if !r.looked.IsZero() {
		elapsed = min(time.Since(r.looked), 5*watchPause) // more was spent on something else, without looking
	}
	r.looked = time.Now()
	r.follow()
	plan.Snapshotted(&update.Revision, outcomes)
	verdict, why := plan.Judge(r.source, ailing, &r.memo.Watched, elapsed)
	update.Crashed = plan.Crashed(update, ailing)
	replaced, undone := plan.Yields(r.source, outcomes, r.memo.Watched, time.Now())
	blocked := slices.IndexFunc(outcomes, func(o plan.Outcome) bool { return o.Blocked != "" })
	switch r.disposable = replaced; {
	case update.Phase == delivery.Watching && blocked >= 0:
		return r.giveUp(ctx, "its volumes could not be snapshotted, so it was not started: "+outcomes[blocked].Blocked)
	case update.Phase == delivery.Watching && verdict == plan.Undecided && undone:
		return r.giveUp(ctx, fmt.Sprintf("not healthy when %s came: %s", r.status.Next.Name, why))
	case verdict == plan.Undecided:
		update.Waiting = why
	case update.Phase == delivery.Recovering:
		plan.Recovered(r.status, why)
	case verdict == plan.Bad:
		return r.giveUp(ctx, why)
	default:
		if err := r.Close(ctx, update.Checkpoints); err != nil {
			return err
		}
		plan.Succeeded(r.status, outcomes)
		r.memo.Fingerprint = ""
		delete(r.memo.Done, plan.Mend) // it prunes data, where that is asked for
	}
	return nil
}

// mend applies the current revision again if something has changed since it last did.
func (r *run) mend(ctx context.Context) error {
	current := *r.status.Current
	fingerprint, err := r.Fingerprint(ctx, slices.Concat(r.status.Inventory, r.status.Retained))
	fingerprint = fmt.Sprint(current.Digest, r.source.Generation, fingerprint)
	if err == nil && fingerprint == r.memo.Fingerprint {
		return nil
	}
	if err == nil {
		err = r.converge(ctx, current, false)
	}
	// After an undo the origin's last word is not this revision, so nobody has asked to delete what that one added.
	if err == nil && r.source.Spec.Prune == delivery.PruneAll && r.status.Rejected == nil {
		r.prune(ctx, current, true)
	}
	r.memo.Fingerprint = ""
	if r.record(delivery.StepDrift, current.Name, err) {
		if plan.Clear(r.status, delivery.StepUndo); !plan.Fails(*r.status, delivery.StepPrune) {
			r.memo.Fingerprint = fingerprint
		}
	}
	return ctx.Err()
}

func (r *run) enter(phase delivery.Phase) {
	plan.Enter(r.status, phase, time.Now())
	r.follow()
}

// follow resets what the memo has counted, if the update has moved on.
func (r *run) follow() {
	update := r.status.Update
	if of := fmt.Sprint(update.Digest, update.Phase, update.Since.Unix()); of != r.memo.Of {
		r.memo.Of, r.memo.Watched, r.memo.Attempts = of, plan.Watched{}, 0
	}
}

// mayRetry counts a failed attempt at the update's phase.
func (r *run) mayRetry() bool {
	r.follow()
	r.memo.Attempts++
	return r.memo.Attempts < attempts
}
