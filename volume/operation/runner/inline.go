package runner

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// storeTime is how long an inline operation waits for its beginning or its end to be stored: enough for an election.
const storeTime = 10 * time.Second

// Do executes the plan of an inline operation under its locks, and returns the result. It is refused with an
// [*operation.Busy] after [operation.Patience], and with [operation.ErrNoLock] without a quorum. The steps need none, but
// it succeeds only if its end is stored. The plan is cancelled when ctx ends, when a person asks for that, and when the
// leader takes this peer for dead.
func (s *Store) Do(ctx context.Context, log *slog.Logger, op operation.Operation, plan executor.Plan) error {
	op.ID, op.Pinned, op.Seen = operation.Digest(rand.Text()), true, true // the caller reports the result
	s.inline.Store(op.ID, true)
	defer s.inline.Delete(op.ID)
	op = s.fresh(op)
	if err := s.lockInline(ctx, op); errors.As(err, new(*operation.Busy)) {
		return err
	} else if err != nil {
		return fmt.Errorf("%w: %w", operation.ErrNoLock, err)
	}
	log = log.With("operation", op.ID, "title", op.Title)
	run := newRun(context.WithoutCancel(ctx), s, op)
	defer run.suspend()
	defer context.AfterFunc(ctx, run.cancel)()
	result := run.call(func(ctx context.Context, run *Run) error { return executor.Execute(ctx, inlineJournal{run}, plan) }, log)
	lost := run.Suspended()
	defer time.AfterFunc(storeTime, run.suspend).Stop()
	if !run.end(result, log) && (lost || result == nil) { // abandon ends it
		return fmt.Errorf("%s has lost contact with the leader meanwhile, so the volume may have failed over without "+
			"this change: check it when `rookery status` shows a quorum", s.self)
	}
	return result
}

func (s *Store) lockInline(ctx context.Context, op operation.Operation) error {
	ctx, cancel := context.WithTimeout(ctx, storeTime)
	defer cancel()
	for began := time.Now(); ; {
		err := s.write(ctx, op.ID, func(stored *operation.Operation, all []operation.Operation) error {
			*stored = op
			return op.Conflict(all, s.Shown)
		})
		refused := errors.As(err, new(*operation.Busy)) && time.Since(began) > operation.Patience
		if err == nil || refused || !backoff.Sleep(ctx, reportEvery) {
			return err
		}
	}
}

// inlineJournal is that of a run which no other continues. So its steps wait for no write, and it always releases.
type inlineJournal struct{ *Run }

func (j inlineJournal) Enter(at operation.Position) error { j.setPosition(at); return nil }
func (inlineJournal) Turn() context.Context               { return context.Background() }

// abandon is the [Func] of an inline operation whose call is gone. It frees the claims.
func abandon(_ context.Context, run *Run) error {
	return fmt.Errorf("%s has stopped or was cut off before it reported the result", run.Operation.Peer)
}
