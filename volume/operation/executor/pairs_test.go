package executor_test

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rundigitalplatform/rookery/control/rebalance/request"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
	"github.com/rundigitalplatform/rookery/volume/operation/runner"
)

// pace is the time between two changes of the world. It is no multiple of a poll.
const pace = 211 * time.Millisecond

// leaders run the operations, one after the other.
type leaders struct {
	*world
	// At the moment of this number the leader is lost; 0: never. There is one before and one after each stored step.
	lostAt  int32
	moments atomic.Int32
}

func (l *leaders) run(ctx context.Context) {
	for ctx.Err() == nil {
		term, lose := context.WithCancel(ctx)
		r := runner.Runner{Store: l.store, Log: quiet, Kinds: map[operation.Kind]runner.Func{}}
		for _, kind := range []operation.Kind{operation.Move, operation.Promote, operation.Restore, operation.Undo, operation.Drain, operation.Rebalance} {
			r.Kinds[kind] = func(ctx context.Context, run *runner.Run) error {
				journal := losing{run, func() {
					if l.moments.Add(1) == l.lostAt {
						lose()
					}
				}}
				defer journal.moment() // before the end is stored
				return executor.Execute(ctx, journal, l.plan(run))
			}
		}
		if err := r.Lead(term, func(string) bool { return true }); term.Err() == nil {
			l.Error(err)
		}
		lose()
		backoff.Sleep(ctx, 5*pace) // the peers go on meanwhile
	}
}

type losing struct {
	*runner.Run
	moment func()
}

func (l losing) Enter(at operation.Position) error {
	l.moment()
	defer l.moment()
	return l.Run.Enter(at)
}

// simulate submits one operation, and after some ticks does something else. It tells whether the leader was lost.
func simulate(t *testing.T, first, second string, after int, lostAt int32) bool {
	w := newWorld(t)
	l := &leaders{world: w, lostAt: lostAt}
	go l.run(t.Context())
	var calls atomic.Int32
	ask := func(kind, name string) {
		defer calls.Add(1)
		if kind == "cancel" {
			must(0, w.store.Cancel(t.Context(), must(w.store.List())[0].ID))
		} else if err := submitters[kind](w, name); err != nil && !errors.As(err, new(*operation.Busy)) &&
			!errors.Is(err, request.ErrBusy) && !errors.Is(err, executor.ErrInterrupted) {
			t.Errorf("%s: %v", kind, err)
		}
	}
	go ask(first, "first")
	var all []operation.Operation
	for n, busy := 0, true; busy && !t.Failed(); n++ {
		if synctest.Wait(); n == after {
			go ask(second, "second")
		}
		time.Sleep(pace)
		synctest.Wait()
		w.tick()
		all = must(w.store.List())
		open := slices.DeleteFunc(slices.Clone(all), func(op operation.Operation) bool { return op.Ended != nil })
		if len(open) > 1 && len(open[0].Claims) > 0 && len(open[1].Claims) > 0 && open[0].Urgent == open[1].Urgent {
			t.Error("both have the lock")
		}
		if busy = calls.Load() < 2 || len(open) > 0 || !runs(w.pod()); n > 500 {
			t.Error("it does not end with a running pod")
		}
	}
	// A cancellation and an urgent operation come first. A drain cordons a peer, and may replace another drain.
	w.judge(all, !slices.Contains([]string{"cancel", "promote", "automatic undo", "drain"}, second))
	if t.Failed() {
		t.Logf("%s, %s after %d ticks, the leader lost at moment %d: %s\n%+v", first, second, after, lostAt,
			must(json.MarshalIndent(all, "", " ")), w.record())
	}
	return l.moments.Load() >= lostAt
}

// judge checks the end: no order is left, and the volume has gone back once for each operation that says so.
func (w *world) judge(all []operation.Operation, undisturbed bool) {
	r, first, restores := w.record(), all[len(all)-1], 0
	if r.Target != "" || r.Promote != "" || r.Restore.Name != "" {
		w.Error("an order is left")
	}
	for _, op := range all {
		if op.Error == "" && (op.Kind == operation.Restore || op.Kind == operation.Undo) {
			restores++
		} else if op.Kind == operation.Undo {
			w.Error("an undo has failed")
		}
	}
	if w.restores != restores {
		w.Errorf("the volume has gone back %d times, want %d", w.restores, restores)
	}
	moved := slices.ContainsFunc(r.History, func(e lifecycle.Epoch) bool { return e.Primary != "h1" })
	if undisturbed && (first.Error != "" || first.Kind.Relocates() && !moved) {
		w.Error("the first one has not succeeded")
	}
}

func TestEveryPairOfPlans(t *testing.T) {
	kinds := slices.Sorted(maps.Keys(submitters))
	var runs atomic.Int32
	t.Cleanup(func() { t.Logf("%d runs", runs.Load()) })
	for _, first := range kinds {
		for _, second := range append(kinds, "cancel") {
			t.Run(first+"+"+second, func(t *testing.T) {
				for _, after := range []int{0, 2, 4} { // while it copies, stops the pod and commits
					for at, lost := int32(1), true; lost && !t.Failed(); at++ {
						synctest.Test(t, func(t *testing.T) { lost = simulate(t, first, second, after, at) })
						runs.Add(1)
					}
				}
			})
		}
	}
}
