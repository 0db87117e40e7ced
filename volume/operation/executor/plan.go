// Package executor carries out whatever interrupts a volume. A [Plan] says what each step is for one kind of operation.
// The executor takes the steps in their order, stores each before it begins, repeats it while it waits, and always ends
// with the release. Only its [Run] writes an order to a volume or stops pods for one. See docs/design/operations.md.
package executor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/volume/operation"
)

// Step is one step of a [Plan]. It returns nil when it is done, and is called again after a [NotNow], [ErrPending] or a
// conflict in the API. Any other error fails the plan.
//
// A step must notice what has happened already, also in later steps: the next leader repeats the stored step, and a
// record of an earlier version has none.
type Step func(ctx context.Context, run *Run) error

// Plan is the steps of one operation. Each may be nil.
type Plan struct {
	// API has the rights with which orders are written and pods are stopped.
	API kubernetes.Interface

	// Lock checks the claims, which the record has locked. CopyAhead does all that can be done while the pods run.
	Lock, CopyAhead, StopPods, Commit Step
	// Batch takes the place of those in a plan for several groups of volumes, each of which is at a step of its own. It
	// stores the earliest with [Run.Enter].
	Batch Step
	// Release takes back what has not happened after a failure, which is nil if there was none. It may wait like a step,
	// is never cancelled, and returns the result of the operation.
	Release func(ctx context.Context, run *Run, failure error) error

	// HandlesCancel: a cancellation interrupts no step. The steps ask [Run.Cancelled], and fail where that is safe.
	HandlesCancel bool
	// Retries: only [Gone] and [operation.ErrCalledOff] fail it. After any other error it waits, as a controller does.
	Retries bool
}

func (p Plan) step(name operation.Step) Step {
	return map[operation.Step]Step{
		operation.Lock: p.Lock, operation.CopyAhead: p.CopyAhead, operation.StopPods: p.StopPods, operation.Commit: p.Commit,
	}[name]
}

// Obstacle is why a plan cannot begin, or go on now, in the user's words.
type Obstacle struct {
	Text string
	Gone bool // it never will
}

func (o *Obstacle) Error() string { return o.Text }

// Gone returns an [*Obstacle] that lasts.
func Gone(format string, args ...any) error { return &Obstacle{fmt.Sprintf(format, args...), true} }

// NotNow returns an [*Obstacle] that may pass. `rookery status` shows one that lasts a minute.
func NotNow(format string, args ...any) error { return &Obstacle{Text: fmt.Sprintf(format, args...)} }

var (
	// ErrPending is that a step takes its normal course, however long that is.
	ErrPending = errors.New("the step is under way")
	// ErrInterrupted is the failure of a plan that was cancelled, and ErrTimeout of one whose time is over.
	ErrInterrupted, ErrTimeout = errors.New("interrupted"), errors.New("timed out")
)

// Waits tells whether a step is to be called again after an error, and what a person is told meanwhile.
func (p Plan) Waits(err error) (why string, again bool) {
	switch obstacle, is := errors.AsType[*Obstacle](err); {
	case err == nil, errors.Is(err, operation.ErrCalledOff):
		return "", false
	case errors.Is(err, ErrPending), apierrors.IsConflict(err):
		return "", true
	case is:
		return obstacle.Text, !obstacle.Gone
	}
	return err.Error(), p.Retries
}

// Planner returns the plan for a request in an object of the API.
type Planner func(operation.Request) Plan

// Operations are those of a site. The Store of package runner has the contracts.
type Operations interface {
	Begin(context.Context, operation.Operation) error
	Serve(context.Context, *slog.Logger, operation.Kind, Planner) error
	Do(context.Context, *slog.Logger, operation.Operation, Plan) error
}
