package runner

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/backoff"
	"github.com/rundigitalplatform/rookery/internal/operation"
	"github.com/rundigitalplatform/rookery/internal/operation/executor"
	"github.com/rundigitalplatform/rookery/raftstore/wake"
)

// Func carries an operation out, by [executor.Execute] if it interrupts a volume. It is called again after each change
// of leader.
//
// ctx ends when the operation is cancelled, perhaps before the call. It also ends when the run is suspended, for another
// peer to go on: the client of [Run.Client] fails from then on, and the result is dropped.
type Func func(ctx context.Context, run *Run) error

// Of returns the [Func] of a kind whose spec is a T.
func Of[T any](f func(context.Context, *Run, T) error) Func {
	return func(ctx context.Context, run *Run) error {
		var spec T
		if err := json.Unmarshal(run.Operation.Spec, &spec); err != nil {
			return fmt.Errorf("read the operation: %w", err)
		}
		return f(ctx, run, spec)
	}
}

// Runner runs the operations of a store. All fields are required.
type Runner struct {
	Store *Store
	Kinds map[operation.Kind]Func
	Log   *slog.Logger
}

// Lead runs, until ctx ends, all operations but those that are pinned to a peer that is alive.
func (r Runner) Lead(ctx context.Context, alive func(peer string) bool) error {
	return r.serve(ctx, true, func(op operation.Operation) bool { return !op.Pinned || !alive(op.Peer) })
}

// Follow runs, until ctx ends, the operations that this peer has accepted: the pinned ones, and all while the leader is
// too old for them.
func (r Runner) Follow(ctx context.Context, oldLeader func() bool) error {
	return r.serve(ctx, false, func(op operation.Operation) bool {
		return op.Peer == r.Store.self && (op.Pinned || oldLeader())
	})
}

// Serve executes the operations of some kinds until ctx ends. It is for the leader's controllers, which have their plans.
func (s *Store) Serve(ctx context.Context, log *slog.Logger, planners map[operation.Kind]executor.Planner) error {
	r := Runner{Store: s, Kinds: map[operation.Kind]Func{}, Log: log}
	for kind, planner := range planners {
		r.Kinds[kind] = Of(func(ctx context.Context, run *Run, request operation.Request) error {
			plan, err := planner(request)
			if err != nil {
				return err
			}
			return executor.Execute(ctx, run, plan)
		})
	}
	return r.serve(ctx, true, func(op operation.Operation) bool { return planners[op.Kind] != nil })
}

// recheck is how often it is asked whose turn it is, while an operation is under way. At rest nothing is.
const recheck = time.Second

func (r Runner) serve(ctx context.Context, leads bool, mine func(operation.Operation) bool) error {
	return wake.On(ctx, r.Store.keys, []string{prefix}, func(ctx context.Context, changed <-chan struct{}) error {
		var running sync.WaitGroup
		defer running.Wait()
		runs := map[string]*Run{}
		for due := (<-chan time.Time)(nil); ; {
			select {
			case <-ctx.Done():
				return nil
			case <-changed:
			case <-due:
			}
			maps.DeleteFunc(runs, func(_ string, run *Run) bool { return run.returned.Load() }) // before the list is read
			all, err := r.Store.List()
			if due = nil; err != nil {
				r.Log.Error("operations are not run", "err", err)
			}
			for _, op := range all {
				if op.Ended == nil {
					due = time.After(recheck)
				}
				f := r.funcOf(op)
				switch run, wanted := runs[op.ID], op.Ended == nil && f != nil && mine(op); {
				case run == nil && wanted:
					run = newRun(ctx, r.Store, op)
					runs[op.ID] = run
					running.Go(func() { r.execute(run, f, leads) })
				case run == nil:
				case !wanted:
					run.suspend()
				case op.Cancelled:
					run.cancel()
				}
			}
		}
	})
}

// funcOf is nil for an operation that somebody else runs.
func (r Runner) funcOf(op operation.Operation) Func {
	if _, called := r.Store.inline.Load(op.ID); op.Kind.Inline() && !called {
		return abandon
	}
	return r.Kinds[op.Kind]
}

func (r Runner) execute(run *Run, f Func, leads bool) {
	defer run.returned.Store(true)
	defer run.suspend()
	log := r.Log.With("operation", run.Operation.ID, "title", run.Operation.Title)
	if err := run.begin(leads); err != nil {
		log.Warn("an operation does not go on yet", "err", err)
		return
	}
	result := run.call(f, log)
	for ; run.turn.Err() == nil; backoff.Sleep(run.turn, recheck) {
		err := run.end(result)
		if err == nil {
			log.Info("operation ended", "user", run.Operation.User, "err", result)
			return
		} else if run.turn.Err() == nil {
			log.Warn("the end of an operation is not stored yet", "err", err)
		}
	}
}
