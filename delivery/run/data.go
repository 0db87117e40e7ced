package run

import (
	"context"
	"errors"

	"github.com/rundigitalplatform/rookery/checkpoint"
	"github.com/rundigitalplatform/rookery/delivery"
	"github.com/rundigitalplatform/rookery/delivery/pipeline"
	"github.com/rundigitalplatform/rookery/delivery/plan"
)

// data is a pipeline.Data. By names the Source in its checkpoints.
type data struct {
	client *checkpoint.Client
	by     string
}

func refs(checkpoints []delivery.Checkpoint) (all []checkpoint.Ref) {
	for _, c := range checkpoints {
		all = append(all, checkpoint.Ref(c))
	}
	return all
}

func (d data) Arm(ctx context.Context, name string, items []delivery.Item) (armed []delivery.Checkpoint, _ error) {
	var workloads []checkpoint.Workload
	var claims []checkpoint.Ref
	for _, item := range items {
		if item.Kind == "PersistentVolumeClaim" {
			claims = append(claims, checkpoint.Ref{Namespace: item.Namespace, Name: item.Name})
		} else {
			workloads = append(workloads, checkpoint.Workload{Namespace: item.Namespace, Kind: item.Kind, Name: item.Name})
		}
	}
	all, err := d.client.Arm(ctx, name, d.by, workloads, claims...)
	for _, ref := range all {
		armed = append(armed, delivery.Checkpoint(ref))
	}
	return armed, err
}

func (d data) Outcomes(ctx context.Context, checkpoints []delivery.Checkpoint) (all []plan.Outcome, _ error) {
	for _, c := range checkpoints {
		o, err := d.client.Outcome(ctx, checkpoint.Ref(c))
		if err != nil {
			return nil, err
		}
		all = append(all, plan.Outcome{
			Checkpoint: c, Taken: o.Taken, Started: o.Started, Served: o.Served, OldServes: o.OldServes,
			Other: o.Other, Deleted: o.Deleted,
		})
	}
	return all, nil
}

func (d data) Close(ctx context.Context, checkpoints []delivery.Checkpoint) error {
	return d.client.Close(ctx, refs(checkpoints))
}

func (d data) Restore(ctx context.Context, checkpoints []delivery.Checkpoint) ([]string, error) {
	kept, err := d.client.Restore(ctx, refs(checkpoints))
	if later := errors.Is(err, checkpoint.ErrRefused); later || errors.Is(err, checkpoint.ErrGone) {
		return nil, &pipeline.NotRestoredError{Later: later, Err: err}
	}
	return kept, err
}

func (d data) Release(ctx context.Context, checkpoints []delivery.Checkpoint) error {
	return d.client.Release(ctx, refs(checkpoints))
}
