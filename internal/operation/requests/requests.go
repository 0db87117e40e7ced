// Package requests runs the operations that an object of the API asks for: a Node's drain, the state of rebalancing, a
// Checkpoint's restore. Peers of earlier versions read those objects too, so the controllers take the steps. The
// operation holds the locks for as long as its request lasts, reports how far that is, and passes a cancellation on.
package requests

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/checkpoint"
	"github.com/rundigitalplatform/rookery/internal/operation"
	"github.com/rundigitalplatform/rookery/internal/operation/runner"
	"github.com/rundigitalplatform/rookery/rebalance/request"
)

// follower looks at a request once, and calls it off if cancelled is true. An error ends the operation.
type follower func(ctx context.Context, w *watch, cancelled bool) (over bool, _ error)

// watch is one run.
type watch struct {
	*runner.Run
	operation.Request
	api         kubernetes.Interface
	checkpoints *checkpoint.Client
	back        bool // the volumes of an undo were seen to be
}

// Kinds returns the functions of these operations. config has the daemon's rights.
func Kinds(config *rest.Config) map[operation.Kind]runner.Func {
	every := func(pause time.Duration, look follower) runner.Func {
		return runner.Of(func(ctx context.Context, run *runner.Run, request operation.Request) error {
			api, err1 := kubernetes.NewForConfig(run.Client(config))
			checkpoints, err2 := checkpoint.NewClient(run.Client(config))
			if err := cmp.Or(err1, err2); err != nil {
				return err
			}
			for w := (&watch{Run: run, Request: request, api: api, checkpoints: checkpoints}); ; time.Sleep(pause) {
				over, err := look(context.WithoutCancel(ctx), w, ctx.Err() != nil)
				if over || err != nil && !apierrors.IsConflict(err) {
					return err
				}
			}
		})
	}
	return map[operation.Kind]runner.Func{
		operation.Undo: every(200*time.Millisecond, followUndo), operation.Drain: every(500*time.Millisecond, followDrain),
		operation.Rebalance: every(300*time.Millisecond, followRebalance),
	}
}

func followUndo(ctx context.Context, w *watch, _ bool) (bool, error) {
	cp, err := w.checkpoints.Get(ctx, checkpoint.Ref{Namespace: w.Namespace, Name: w.Name})
	switch {
	case apierrors.IsNotFound(err) && w.back:
		return true, nil
	case apierrors.IsNotFound(err):
		return true, fmt.Errorf("its Checkpoint was deleted meanwhile: `rookery -n %s events` says whether it was restored", w.Namespace)
	case err != nil:
		return false, err
	}
	w.back = cp.Status.Phase == checkpoint.Held
	answer := cp.Status.Restore
	switch {
	case cp.Asks() && cp.Spec.Restore.ID == w.ID:
		return false, nil
	case answer == nil || answer.ID != w.ID:
		return true, operation.ErrCalledOff
	case answer.Refused != "":
		return true, fmt.Errorf("nothing was restored: %s", answer.Refused)
	case cp.Holding():
		w.Waits(cmp.Or(cp.Status.Message, "the versions are not rolled back yet"))
		return false, nil
	}
	fmt.Fprintln(w, "The data is back, and the pods start.")
	if len(answer.Kept) > 0 {
		fmt.Fprintf(w, "What was replaced is the restore point kept/%s.\n", strings.Join(answer.Kept, ",kept/"))
	}
	return true, nil
}

func followRebalance(ctx context.Context, w *watch, cancelled bool) (bool, error) {
	moves := request.New(w.api, func(line string) { fmt.Fprintln(w, line) })
	state, err := moves.State(ctx)
	switch {
	case err != nil:
		return false, err
	case state.Request == nil || state.Request.ID != w.ID:
		return true, errors.New("the request is gone: somebody has deleted or replaced it")
	}
	moves.Tell(state)
	switch {
	case state.Requested() && cancelled && !state.Request.Cancelled:
		_, err = moves.Cancel(ctx, w.ID)
	case state.Requested():
	case state.Request.Cancelled:
		err = operation.ErrCalledOff
	default:
		err = moves.Result()
	}
	return !state.Requested(), err
}
