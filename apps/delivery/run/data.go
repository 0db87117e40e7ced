package run

import (
	"context"
	"errors"
	"slices"

	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/alias/lookup"
	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/pipeline"
	"github.com/rundigitalplatform/rookery/apps/delivery/plan"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

// data is a pipeline.Data. Its Source is the one that the pipeline updates.
type data struct {
	client *checkpoint.Client
	api    kubernetes.Interface
	source *delivery.Source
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
	all, err := d.client.Arm(ctx, func(*checkpoint.Checkpoint) {}, name, checkpoint.BySource+plan.Ref(d.source), workloads, claims...)
	undo := d.source.Spec.Undo
	required := d.source.Status.Current != nil && undo != delivery.UndoVersion && undo != delivery.UndoNever
	for _, ref := range all {
		if armed = append(armed, delivery.Checkpoint(ref)); required && err == nil {
			err = d.client.Change(ctx, ref, func(cp *checkpoint.Checkpoint) bool { cp.Spec.Required = true; return true })
		}
	}
	return armed, err
}

func (d data) Outcomes(ctx context.Context, checkpoints []delivery.Checkpoint) (all []plan.Outcome, _ error) {
	for _, c := range checkpoints {
		cp, err := d.client.Observed(ctx, checkpoint.Ref(c))
		if err != nil {
			return nil, err
		} else if cp == nil {
			continue
		}
		whole := plan.Outcome{Checkpoint: c, Due: cp.Pending(), Deleted: d.shown(ctx, cp, cp.Status.Deleted)}
		if cp.Blocks() {
			whole.Blocked = cp.Status.Message
		}
		all = append(all, whole)
		for _, g := range cp.Groups() {
			if len(g.Claims) == 0 {
				continue
			}
			all = append(all, plan.Outcome{
				Checkpoint: c, Claims: d.shown(ctx, cp, g.Claims), Taken: g.Taken, At: cp.Status.TakenAt,
				Started: g.Started, Served: g.Served || g.Started && !g.Pending, OldServes: g.OldServes, Serving: g.Serving,
				Other: g.Other, Pending: g.Pending, Probation: g.Probation, Unknown: g.Unknown, Restored: g.Restored,
				Earlier: g.Restored && !slices.ContainsFunc(cp.Affected(), func(v checkpoint.Volume) bool { return v.Claim == g.Claims[0] }),
			})
		}
	}
	return all, nil
}

// shown names claims of a Checkpoint for a person.
func (d data) shown(ctx context.Context, cp *checkpoint.Checkpoint, refs []string) (names []string) {
	for _, ref := range refs {
		names = append(names, lookup.Claim(ctx, d.api, cp.Namespace, ref))
	}
	return names
}

func (d data) Close(ctx context.Context, checkpoints []delivery.Checkpoint) error {
	return d.client.Close(ctx, refs(checkpoints))
}

func (d data) Restore(ctx context.Context, checkpoints []delivery.Checkpoint) ([]string, error) {
	policy := checkpoint.IfUnserved
	if d.source.Status.Update.Before != nil { // by hand
		policy = ""
	} else if d.source.Spec.Undo == delivery.UndoData {
		policy = checkpoint.IfFailed
	}
	kept, err := d.client.Restore(ctx, refs(checkpoints), policy)
	if later := errors.Is(err, checkpoint.ErrRefused); later || errors.Is(err, checkpoint.ErrGone) {
		return nil, &pipeline.NotRestoredError{Later: later, Err: err}
	}
	return kept, err
}

func (d data) Release(ctx context.Context, checkpoints []delivery.Checkpoint) error {
	return d.client.Release(ctx, refs(checkpoints))
}
