package controller

import (
	"context"
	"slices"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/control/checkpoint/reconcile"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// runCheckpoints takes, restores and expires the data of Checkpoints, once there is one.
func runCheckpoints(ctx context.Context, e *env) error {
	if e.cfg.Captures == nil {
		<-ctx.Done()
		return nil
	}
	checkpoints, err := checkpoint.NewClient(e.cfg.ClientConfig("system:rookery-controller", "system:masters"))
	if err != nil {
		return err
	}
	snapshots, err := snapshotClient(e.cfg)
	if err != nil {
		return err
	}
	client, err := e.adminClient()
	if err != nil {
		return err
	}
	events, stopEvents := newRecorder(client, "checkpoints")
	defer stopEvents()
	cfg := reconcile.Config{
		Checkpoints: checkpoints, API: client, Snapshots: snapshots, Peers: e.cfg.Captures, Alive: e.livingPeers,
		Events: events, Log: e.logger,
		Operations: e.cfg.Operations,
	}
	undo := func(request operation.Request) executor.Plan { return reconcile.Undo(cfg, request) }
	return e.serving(ctx, operation.Undo, undo, func(ctx context.Context) error {
		if err := e.cfg.Kinds.AwaitObject(ctx, checkpoint.Group); err != nil {
			return err
		}
		return reconcile.Run(ctx, cfg)
	})
}

// livingPeers are those that can have volumes, sorted.
func (e *env) livingPeers() (names []string) {
	for name, m := range e.cfg.Members.Snapshot() {
		if m.Liveness == Alive && !m.Witness {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
