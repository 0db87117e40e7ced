package controller

import (
	"context"
	"fmt"
	"sync"

	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/scale"
	"k8s.io/kubernetes/pkg/controller/disruption"
)

// runDisruption keeps the status of PodDisruptionBudgets, by which evictions are allowed.
func runDisruption(ctx context.Context, e *env) error {
	mapper := newMapper(e.client.Discovery())
	scales, err := scale.NewForConfig(e.config, mapper, dynamic.LegacyAPIPathResolverFunc, scale.NewDiscoveryScaleKindResolver(e.client.Discovery()))
	if err != nil {
		return fmt.Errorf("make scale client: %w", err)
	}
	apps := e.Apps().V1()
	c := disruption.NewDisruptionController(ctx, e.Core().V1().Pods(), e.Policy().V1().PodDisruptionBudgets(), e.Core().V1().ReplicationControllers(),
		apps.ReplicaSets(), apps.Deployments(), apps.StatefulSets(), e.client, mapper, scales, e.client.Discovery())
	e.Start(ctx.Done())
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { relearn(ctx, mapper) })
	// Whatever ends Run, nothing of it may outlive this life.
	defer running.Wait()
	defer cancel()
	c.Run(ctx, workers)
	return nil
}
