// Package driver does what [rebalance.Leader] decides. A request is an operation, whose plan is here. Package controller
// runs it for a term.
package driver

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/record"

	"github.com/rundigitalplatform/rookery/control/rebalance"
	"github.com/rundigitalplatform/rookery/control/rebalance/request"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// Driver is that of one term. All exported fields but Operations and Return are required. It may be used concurrently.
type Driver struct {
	Leader *rebalance.Leader
	// Creator has the rights of the ReplicaSet controller, and makes successors: admission policies see them come from
	// where all replicas do. Writer is for all other writes.
	Creator, Writer kubernetes.Interface
	Operations      executor.Operations
	// Return submits the move of a group, unless something stands in its way.
	Return func(context.Context, *rebalance.Return) (begun bool, err error)
	// Facts and Stored read caches. Stored is the ConfigMap with the state as the scheduler sees it, or nil.
	Facts  func() rebalance.Facts
	Stored func() *corev1.ConfigMap
	// Timer has [Driver.Reconcile] called.
	Timer  *time.Timer
	Events record.EventRecorder
	Log    *slog.Logger

	idle atomic.Bool
	turn sync.Mutex // is held for a pass
}

// Idle is [rebalance.Leader.Idle], and false during a pass.
func (d *Driver) Idle() bool { return d.idle.Load() }

// Reconcile submits a request. The leader's own moves of single pods take no volumes along, so they are no operations.
func (d *Driver) Reconcile(ctx context.Context) error {
	stored, state := d.state()
	if d.Operations != nil && state.Request != nil && state.Requested() {
		d.idle.Store(false)
		request := operation.Request{ID: state.Request.ID}
		return d.Operations.Begin(ctx, operation.For(operation.Rebalance, "Rebalance the peers", request))
	}
	return executor.Once(ctx, d.Writer, func(ctx context.Context, run *executor.Run) error {
		return d.pass(ctx, run, stored, state)
	})
}

// Plan makes the moves of a request, one after the other.
func (d *Driver) Plan(asked operation.Request) executor.Plan {
	var moves *request.Request
	batch := func(ctx context.Context, run *executor.Run) error {
		if moves == nil {
			moves = request.New(d.Writer, func(line string) { run.Say("%s", line) })
		}
		stored, state := d.state()
		if state.Request == nil || state.Request.ID != asked.ID {
			if !run.Lasted("gone", true, operation.Patience) { // the cache of a new leader may be behind
				return executor.ErrPending
			}
			return executor.Gone("the request is gone: somebody has deleted or replaced it")
		}
		switch moves.Tell(state); {
		case state.Requested() && run.Cancelled() != nil && !state.Request.Cancelled:
			_, err := moves.Cancel(ctx, asked.ID)
			return cmp.Or(err, executor.ErrPending)
		case state.Requested():
			return cmp.Or(d.pass(ctx, run, stored, state), executor.ErrPending)
		case state.Request.Cancelled:
			return operation.ErrCalledOff
		}
		if err := moves.Result(); err != nil {
			return executor.Gone("%v", err)
		}
		return nil
	}
	return executor.Plan{API: d.Writer, Batch: batch, HandlesCancel: true, Retries: true}
}

func (d *Driver) state() (*corev1.ConfigMap, rebalance.State) {
	stored := d.Stored()
	state, err := rebalance.ReadState(stored)
	if err != nil {
		d.Log.Warn("the state of rebalancing is taken as empty", "err", err)
	}
	return stored, state
}
