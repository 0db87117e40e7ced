package pipeline

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/plan"
)

const (
	// maxBackoff is how seldom a revision that cannot be used is fetched again. Each fetch writes to the disk.
	maxBackoff = 10 * time.Minute
	// pullBeside bounds a pull while an update is watched, whose undo must not wait for a slow uplink.
	pullBeside = 15 * time.Second
)

// fetch asks the origin, and stages what is new.
func (r *run) fetch(ctx context.Context) error {
	m := r.memo
	latest, err := r.Latest(ctx)
	switch {
	case err != nil:
		r.notFetched(err)
		m.Latest = "" // only a Fetch clears the failures of its steps
		return ctx.Err()
	case latest == "":
		plan.Clear(r.status, delivery.StepFetch)
		return nil
	case latest != m.Latest || m.Renamed && r.status.Update == nil:
		m.Backoff = 0
	case m.Retry.IsZero() || time.Now().Before(m.Retry):
		return nil
	}
	m.Latest, m.Retry, m.Renamed = latest, time.Time{}, false
	if err := r.stage(ctx); err != nil {
		r.notFetched(err)
		m.Retry, m.Backoff = time.Now().Add(m.Backoff), min(max(2*m.Backoff, r.source.Spec.Every()), maxBackoff)
	}
	return ctx.Err()
}

func (r *run) stage(ctx context.Context) error {
	fetched, err := r.Fetch(ctx)
	if err != nil {
		return err
	}
	if plan.Known(r.source, fetched) {
		r.memo.Renamed = r.status.Update != nil
		if slices.Contains(plan.Digests(*r.status), fetched.Digest) {
			return r.Store(ctx) // somebody may have deleted them
		}
		return nil
	}
	preview, err := r.Preview(ctx, fetched.Digest)
	if err == nil {
		r.memo.Retained = nil
		err = r.Store(ctx)
	}
	if err != nil {
		return &StepError{delivery.StepCheck, fetched.Name, err}
	}
	fetched.Warnings = plan.Few(preview.Warnings)
	plan.Stage(r.source, fetched, time.Now())
	delete(r.memo.Done, plan.Pull)
	delete(r.memo.Done, plan.Begin)
	return nil
}

func (r *run) notFetched(err error) {
	cause, ok := errors.AsType[*StepError](err)
	if !ok {
		cause = &StepError{Step: delivery.StepFetch}
	}
	plan.NotFetched(r.source, failure(cause.Step, cause.Version, err))
}

func (r *run) pull(ctx context.Context) error {
	next, limited := r.status.Next, ctx
	if phase := plan.PhaseOf(*r.status); phase == delivery.Watching || phase == delivery.Recovering {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, pullBeside)
		defer cancel()
	}
	if err := r.Pull(limited, next.Digest); err == nil || limited.Err() == nil {
		next.Pulled = r.record(delivery.StepImages, next.Name, err)
	}
	return ctx.Err()
}

// answer takes up the pending request. Its answer is written together with what it has caused.
func (r *run) answer(ctx context.Context) error {
	request, _ := plan.Pending(r.source)
	answer := &delivery.Answer{ID: request.ID}
	if request.Undo {
		u, _ := plan.WouldUndo(*r.status, request) // Undo says why not
		outcomes, err := r.Outcomes(ctx, u.From.Checkpoints)
		if err != nil {
			return err
		}
		if err := plan.Undo(r.status, request, outcomes, time.Now()); err != nil {
			answer.Refused = err.Error()
		}
		r.status.Answer = answer
		return nil
	}
	if request.Retry {
		plan.Retry(r.status, time.Now())
	}
	m := r.memo
	m.Latest, m.Fingerprint, m.Began, m.Done = "", "", time.Now(), map[plan.Action]bool{plan.Fetch: true}
	if err := r.fetch(ctx); err != nil {
		return err
	}
	if r.status.Next != nil && request.IgnoreWindow {
		r.status.Next.Urgent = true
	}
	r.status.Answer = answer
	if plan.Next(r.source, plan.Seen{Done: m.Done}, time.Now()) == plan.Mend {
		if err := r.mend(ctx); err != nil {
			return err
		}
		m.Done[plan.Mend] = true
	}
	return nil
}
