package runner

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"runtime/debug"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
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

// Follow runs the operations that are pinned to this peer, until ctx ends.
func (r Runner) Follow(ctx context.Context) error {
	return r.serve(ctx, false, func(op operation.Operation) bool { return op.Pinned && op.Peer == r.Store.self })
}

// Serve executes the operations of a kind until ctx ends. It is for the controller that has their plans.
func (s *Store) Serve(ctx context.Context, log *slog.Logger, kind operation.Kind, planner executor.Planner) error {
	execute := func(ctx context.Context, run *Run, request operation.Request) error {
		defer func() { // as its controller would be, it is restarted: else it would end each leader in turn
			if p := recover(); p != nil {
				log.Error("a plan has panicked", "operation", run.Operation.ID, "panic", p, "stack", string(debug.Stack()))
				run.Waits(fmt.Sprintf("it has met a bug (%v): please report that, with the leader's log", p))
				backoff.Sleep(run.turn, time.Minute)
				run.suspend()
			}
		}()
		return executor.Execute(ctx, run, planner(request))
	}
	r := Runner{Store: s, Kinds: map[operation.Kind]Func{kind: Of(execute)}, Log: log}
	return r.serve(ctx, true, func(op operation.Operation) bool { return op.Kind == kind })
}

// recheck is how often it is asked whose turn it is, while an operation is under way. At rest nothing is.
const recheck = time.Second

func (r Runner) serve(ctx context.Context, leads bool, mine func(operation.Operation) bool) error {
	return raftstore.OnChange(ctx, r.Store.keys, []string{prefix}, func(ctx context.Context, changed <-chan struct{}) error {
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
	run.end(run.call(f, log), log)
}
