package consoleapi

import (
	"context"
	"net/http"

	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/control/checkpoint/undo"
)

type undoRequest struct {
	Revision int64 `json:"revision"` // 0: the stable version, or the one before
	WithData bool  `json:"withData"`
	// Checkpoint is the one that a dry run has shown. Data is replaced by no other.
	Checkpoint string `json:"checkpoint"`
	DryRun     bool   `json:"dryRun"`
}

func (q undoRequest) validate() error {
	switch {
	case q.Revision < 0:
		return reply.BadRequest("there is no revision %d: they begin with 1", q.Revision)
	case q.Checkpoint != "" && !q.WithData:
		return reply.BadRequest("checkpoint is for withData: add that, or leave it out")
	}
	return nil
}

func (ro Updates) undo(kind string) answer {
	return func(ctx context.Context, r *http.Request) (any, error) {
		var q undoRequest
		if err := reply.Read(r, &q); err != nil {
			return nil, err
		}
		if err := q.validate(); err != nil {
			return nil, err
		}
		client, err := undo.NewClient(ro.as.Config(r))
		if err != nil {
			return nil, err
		}
		w := checkpoint.Workload{Namespace: r.PathValue("namespace"), Kind: kind, Name: r.PathValue("name")}
		if q.WithData {
			return undoWithData(ctx, client, w, q)
		}
		return client.Version(ctx, w, q.Revision, q.DryRun)
	}
}

// undoWithData asks the leader by one write, and does not wait: the Checkpoint shows how far it is.
func undoWithData(ctx context.Context, c undo.Client, w checkpoint.Workload, q undoRequest) (undo.Plan, error) {
	cp, err := c.Choose(ctx, w, q.Revision)
	switch {
	case err != nil:
		return undo.Plan{}, err
	case q.Checkpoint != "" && q.Checkpoint != cp.Name:
		return undo.Plan{}, undo.Refusal("the Checkpoint to go back to is " + cp.Name + " by now: look at the undo again")
	case cp.Undoing():
		return undo.Plan{
			Workloads: []undo.Workload{}, Notes: []string{}, Checkpoint: cp.Name, TakenAt: cp.Status.TakenAt.Time, UnderWay: true,
		}, nil
	}
	plan, err := c.Preview(ctx, cp)
	if err != nil || q.DryRun {
		return plan, err
	}
	return plan, c.Checkpoints.RequestUndo(ctx, cp.Ref())
}
