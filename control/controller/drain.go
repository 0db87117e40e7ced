package controller

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/control/drain"
	"github.com/rundigitalplatform/rookery/node/placement/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

func hasDrain(obj any) bool {
	node, ok := obj.(*corev1.Node)
	return ok && metav1.HasAnnotation(node.ObjectMeta, drain.Annotation)
}

// runDrains makes an operation of each [drain.Request].
func runDrains(ctx context.Context, e *env) error {
	client, err := e.adminClient()
	if err != nil {
		return err
	}
	w, nodes, pods, volumes := newWaker(), e.Core().V1().Nodes().Informer(), allPodsOf(e), volumesOf(e)
	handler := cache.FilteringResourceEventHandler{FilterFunc: hasDrain, Handler: w.handler()}
	if _, err := nodes.AddEventHandler(handler); err != nil {
		return fmt.Errorf("watch for changes: %w", err)
	}
	if err := e.synced(ctx, nodes, pods, volumes); err != nil {
		return err
	}
	planner := func(request operation.Request) executor.Plan {
		return drain.Steps(client, request, func(ctx context.Context) (drain.State, error) {
			devices, err := inventory.Read(ctx, client.ResourceV1(), cached[corev1.Pod](pods))
			return drain.State{
				Nodes: cachedValues[corev1.Node](nodes), Pods: cachedValues[corev1.Pod](pods),
				Volumes: cachedValues[corev1.PersistentVolume](volumes), Devices: devices,
			}, err
		})
	}
	timer := time.AfterFunc(never, w.wake)
	defer timer.Stop()
	return e.serving(ctx, operation.Drain, planner, func(ctx context.Context) error {
		e.loop(ctx, w, nil, never, func(ctx context.Context) (failures error) {
			for _, node := range cached[corev1.Node](nodes) {
				if hasDrain(node) {
					timer.Reset(tick) // its operation may have been ending
					failures = errors.Join(failures, e.submitDrain(ctx, client, node, planner))
				}
			}
			return failures
		})
		return nil
	})
}

// submitDrain begins the operation of a node's request, unless nothing is left to evict or to take back.
func (e *env) submitDrain(ctx context.Context, client kubernetes.Interface, node *corev1.Node, planner executor.Planner) error {
	if _, damaged := drain.RequestOf(node); damaged != nil {
		return damaged
	}
	asked, withdrawn := drain.Recorded(node)
	request := operation.Request{Name: node.Name, ID: asked.ID()}
	switch evicted := len(asked.Left(node.Name, cachedValues[corev1.Pod](allPodsOf(e)))) == 0; {
	case evicted && withdrawn:
		if err := drain.Record(ctx, client, node, nil); !stale(err) {
			return err
		}
	case evicted && asked.Accepted:
	case e.cfg.Operations == nil:
		return executor.Advance(ctx, planner(request))
	default:
		return e.cfg.Operations.Begin(ctx, operation.For(operation.Drain, "Drain "+node.Name, request))
	}
	return nil
}

// cachedValues are shallow copies of what is [cached].
func cachedValues[T any](informer cache.SharedIndexInformer) (all []T) {
	for _, object := range cached[T](informer) {
		all = append(all, *object)
	}
	return all
}
