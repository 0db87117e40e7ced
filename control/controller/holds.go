package controller

import (
	"context"
	"fmt"

	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/control/controller/updatehold"
)

// holdConfig is for the holder of a kind whose pods that service account creates.
func (e *env) holdConfig(creator string) (updatehold.Config, error) {
	admin, err := e.adminClient()
	if err != nil {
		return updatehold.Config{}, err
	}
	client, err := kubernetes.NewForConfig(e.cfg.asAccount(creator))
	if err != nil {
		return updatehold.Config{}, fmt.Errorf("make client: %w", err)
	}
	return updatehold.Config{
		Informers: e.Term, Admin: admin, Creator: client, Fetch: e.cfg.FetchImages, DiskFault: e.cfg.DiskFault, Log: e.logger,
	}, nil
}

// runHolding is [env.runWorkers] for a controller whose updates may be held.
func (e *env) runHolding(ctx context.Context, holder *updatehold.Holder, run func(context.Context, int)) error {
	e.Start(ctx.Done())
	holder.Run(ctx, func(ctx context.Context) { run(ctx, workers) })
	return nil
}
