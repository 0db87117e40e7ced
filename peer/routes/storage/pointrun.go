package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
	"github.com/rundigitalplatform/rookery/volume/operation/rewind"
	"github.com/rundigitalplatform/rookery/volume/operation/runner"
)

// restoreSpec is that of an [operation.Restore]. Data from backups makes it change twice: see [Server.runRestore].
type restoreSpec struct {
	rewind.Plan
	// Staged are the IDs of the kept data that this operation has made of backups.
	Staged []string `json:"staged,omitempty"`
}

func (spec restoreSpec) has(kind string) bool {
	return slices.ContainsFunc(spec.Items, func(item rewind.Item) bool { return item.From.Kind == kind })
}

// restoreOf is the operation of a plan. from names its data for a person.
func restoreOf(plan rewind.Plan, from string) operation.Operation {
	var names []string
	for _, item := range plan.Items {
		names = append(names, item.Shown())
	}
	spec, all := restoreSpec{Plan: plan}, slices.Concat(plan.Claims())
	op := operation.New(operation.Restore, fmt.Sprintf("Restore %s from %s", strings.Join(names, ", "), from), spec, all...)
	op.Pinned = spec.has(rewind.KindBackup)
	for _, item := range plan.Items {
		if item.From.ID != "" {
			op.Locks = append(op.Locks, "kept data "+item.From.ID)
		}
	}
	return op
}

// restorer returns one for a run, or with nil for a plan.
func (s *Server) restorer(config *rest.Config, run *runner.Run) (rewind.Restorer, error) {
	client, err := kubernetes.NewForConfig(config)
	return rewind.Restorer{
		Volumes: rewind.Volumes{API: client, Alive: s.cfg.Alive, Peers: s.cfg.Stores},
		Keeper:  keeper{s.peers(), run},
	}, err
}

// keeper discards for a run, which may be one of several.
type keeper struct {
	peers
	run *runner.Run
}

func (k keeper) Discard(ctx context.Context, id string) error {
	if k.run.Suspended() {
		return context.Canceled
	}
	all, err := k.cfg.Volumes.Kept(ctx)
	if err != nil || !slices.ContainsFunc(all.Items, func(data inventory.Kept) bool { return data.ID == id }) {
		return err
	}
	return k.cfg.Volumes.Discard(ctx, id)
}

// runRestore restores. The files of a backup first go into a claim of their own while the pods run on, and become kept
// data with its deletion. From there on all data takes the same way.
func (s *Server) runRestore(ctx context.Context, run *runner.Run, spec restoreSpec) error {
	config := s.configOf(run)
	if s.cfg.API != nil {
		config = run.Client(s.cfg.API)
	}
	restorer, err := s.restorer(config, run)
	if err != nil {
		return err
	}
	stage := staging{s, run, restorer}
	if spec.has(rewind.KindBackup) || spec.has(kindStaged) {
		return executor.Execute(ctx, run, stage.steps(spec))
	}
	sources, err := holdOf(run, s.configOf(run), spec.Plan)
	if err != nil {
		return err
	}
	plan := restorer.Steps(spec.Plan)
	plan.CopyAhead = sources.begin
	release := plan.Release
	plan.Release = func(ctx context.Context, run *executor.Run, failure error) error {
		result := release(ctx, run, failure)
		if _, again := plan.Waits(result); again {
			return result
		} else if result != nil && !errors.Is(result, executor.ErrInterrupted) && len(spec.Staged) > 0 {
			result = fmt.Errorf("%w. The same command unpacks the backup again, on a peer that answers", result)
		}
		return errors.Join(result, sources.end(ctx), stage.clear(ctx, spec))
	}
	return executor.Execute(ctx, run, plan)
}
