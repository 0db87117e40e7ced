package executor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/volume/operation"
)

// A step that waits is called again after minPoll, and less often the longer it has waited for the same thing.
// maxPoll is less than a request waits for a lock.
const minPoll, maxPoll = 150 * time.Millisecond, operation.Patience / 2

// releaseTime bounds one call of a release, which no cancellation ends. It may wait a minute for a peer.
const releaseTime = 5 * time.Minute

// Run is the execution of a plan by one process. It is for one goroutine.
type Run struct {
	journal Journal
	plan    Plan
	wanted  context.Context // ends when the operation is cancelled
	failure error
	said    map[string]bool
	since   map[string]time.Time // see Lasted
}

func newRun(ctx context.Context, journal Journal, plan Plan) *Run {
	r := &Run{journal: journal, plan: plan, wanted: ctx, said: map[string]bool{}, since: map[string]time.Time{}}
	if at := journal.Status(); at.Failure != "" {
		r.failure = Gone("%s", at.Failure)
	}
	return r
}

// Execute carries a plan out from the journal's position, and returns its result. The end of ctx cancels the plan.
func Execute(ctx context.Context, journal Journal, plan Plan) error {
	r, cancelled := newRun(ctx, journal, plan), ctx.Done()
	for last, since := "", time.Now(); ; {
		err := r.advance()
		why, again := plan.Waits(err)
		if !again || journal.Turn().Err() != nil {
			return err
		}
		if journal.Waits(why); last != string(r.Step())+why {
			last, since = string(r.Step())+why, time.Now()
		}
		select {
		case <-time.After(min(minPoll+time.Since(since)/50, maxPoll)):
		case <-cancelled:
			cancelled, since = nil, time.Now()
		case <-journal.Turn().Done():
			return journal.Turn().Err()
		}
	}
}

// Advance takes the steps of an [Unstored] plan until one waits, for a caller that has a loop of its own. The error is
// nil if the plan waits for an obstacle, or has ended by one.
func Advance(ctx context.Context, plan Plan) error {
	err := newRun(context.Background(), &unstored{Writer: io.Discard, turn: ctx}, plan).advance()
	if errors.Is(err, ErrPending) || errors.Is(err, operation.ErrCalledOff) || errors.As(err, new(*Obstacle)) {
		return nil
	}
	return err
}

// Once takes a single step of an [Unstored] plan, and returns what that returns.
func Once(ctx context.Context, api kubernetes.Interface, step Step) error {
	return step(ctx, newRun(ctx, Unstored(io.Discard), Plan{API: api}))
}

// advance returns what the plan waits for, or its result. A failure is stored before the release begins, so that the
// next leader does not go on with what is half taken back.
func (r *Run) advance() error {
	if r.failure == nil && r.Step() != operation.Release {
		err := r.forward()
		if _, again := r.plan.Waits(err); again {
			return err
		}
		next := operation.Position{Step: operation.Release}
		if r.failure = err; err != nil {
			next = operation.Position{Step: r.Step(), Failure: err.Error()}
		}
		if r.plan.Release != nil {
			if err := r.journal.Enter(next); err != nil {
				return err
			}
		}
	}
	if r.plan.Release == nil {
		return r.failure
	}
	ctx, cancel := context.WithTimeout(r.journal.Turn(), releaseTime)
	defer cancel()
	return r.plan.Release(ctx, r, r.failure)
}

// forward takes the steps before the release.
func (r *Run) forward() error {
	if r.plan.Batch != nil {
		return r.take(r.plan.Batch)
	}
	for _, name := range r.Step().Onwards() {
		if step := r.plan.step(name); step != nil {
			if err := r.Enter(name); err != nil {
				return err
			}
			if err := r.take(step); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *Run) take(step Step) error {
	if r.plan.HandlesCancel {
		return step(r.journal.Turn(), r)
	} else if err := r.Cancelled(); err != nil {
		return err
	}
	err := step(r.wanted, r)
	switch _, again := r.plan.Waits(err); {
	case err == nil || r.Cancelled() == nil:
		return err
	case again || errors.Is(err, r.wanted.Err()):
		return r.Cancelled()
	}
	return fmt.Errorf("%w (%w)", r.Cancelled(), err)
}

// Step is the stored one. After a failure it stays the one that has failed.
func (r *Run) Step() operation.Step { return r.journal.Status().Step }

// Enter stores a step, unless the plan is at it.
func (r *Run) Enter(step operation.Step) error {
	if r.Step() == step {
		return nil
	}
	r.journal.Waits("")
	return r.journal.Enter(operation.Position{Step: step})
}

// Cancelled is [ErrInterrupted] or [ErrTimeout] once the operation is no longer wanted, and nil until then.
func (r *Run) Cancelled() error {
	switch err := r.wanted.Err(); {
	case err == nil:
		return nil
	case errors.Is(err, context.DeadlineExceeded):
		return ErrTimeout
	}
	return ErrInterrupted
}

// Claims are the locked ones, as NAMESPACE/NAME.
func (r *Run) Claims() []string { return r.journal.Status().Claims }

// User has submitted the operation; "": Rookery has begun it.
func (r *Run) User() string { return r.journal.Status().User }

// Lock is [Journal.Lock].
func (r *Run) Lock(claims ...string) error { return r.journal.Lock(claims...) }

// Conflict is [Journal.Conflict].
func (r *Run) Conflict(claim string) error { return r.journal.Conflict(claim) }

// Say tells a person a line, unless this run has said it.
func (r *Run) Say(format string, args ...any) {
	if line := fmt.Sprintf(format, args...); !r.said[line] {
		r.said[line] = true
		fmt.Fprintln(r.journal, line)
	}
}

// Lasted tells whether something has been so for that long, at each call of this run. So no clock that is set, and no
// time without a leader, uses a limit up.
func (r *Run) Lasted(what string, is bool, d time.Duration) bool {
	if !is {
		delete(r.since, what)
	} else if r.since[what].IsZero() {
		r.since[what] = time.Now()
	}
	return is && time.Since(r.since[what]) >= d
}
