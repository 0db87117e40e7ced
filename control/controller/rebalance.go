package controller

import (
	"context"
	"errors"
	"fmt"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/api/localfiles"
	"github.com/rundigitalplatform/rookery/control/rebalance"
	"github.com/rundigitalplatform/rookery/control/rebalance/driver"
	"github.com/rundigitalplatform/rookery/node/placement/successor"
	"github.com/rundigitalplatform/rookery/volume/operation"
)

// rebalancer feeds a driver from the caches.
type rebalancer struct {
	*env
	driver *driver.Driver
}

func runRebalance(ctx context.Context, e *env) error {
	writer, err := e.adminClient()
	if err != nil {
		return err
	}
	w := newWaker()
	events, stopEvents := newRecorder(writer, "rebalance")
	defer stopEvents()
	r, core := &rebalancer{env: e}, e.Core().V1()
	r.driver = &driver.Driver{
		Leader: rebalance.NewLeader(e.cfg.RebalanceAfter), Creator: e.client, Writer: writer, Operations: e.cfg.Operations,
		Facts:  func() rebalance.Facts { return r.facts(ctx, writer) },
		Stored: r.stored, Timer: time.AfterFunc(never, w.wake), Log: e.logger,
		Events: events,
	}
	defer r.driver.Timer.Stop()
	if e.cfg.Operations != nil {
		r.driver.Return = func(ctx context.Context, back *rebalance.Return) (bool, error) {
			spec := operation.MoveSpec{Namespace: back.Namespace, Claim: back.Claim, To: back.To}
			return e.beginMove(ctx, writer, spec, "rebalance", "where its folder is", "returning to folders")
		}
	}
	watched := []cache.SharedIndexInformer{
		core.Nodes().Informer(), core.Pods().Informer(), core.ConfigMaps().Informer(), claimsOf(e), volumesOf(e),
		deploymentsOf(e), replicaSetsOf(e), statefulSetsOf(e), autoscalersOf(e), budgetsOf(e),
	}
	for _, informer := range watched {
		if _, err := informer.AddEventHandler(cache.FilteringResourceEventHandler{FilterFunc: r.matters, Handler: w.handler()}); err != nil {
			return fmt.Errorf("watch for changes: %w", err)
		}
	}
	if err := e.synced(ctx, watched...); err != nil {
		return err
	}
	return e.serving(ctx, operation.Rebalance, r.driver.Plan, func(ctx context.Context) error {
		e.loop(ctx, w, nil, never, r.driver.Reconcile) // the timer wakes for each time
		return nil
	})
}

// matters tells whether a change of an object is a reason to look.
func (r *rebalancer) matters(obj any) bool {
	annotated := func(m *metav1.ObjectMeta) bool { return metav1.HasAnnotation(*m, rebalance.Annotation) }
	switch o := obj.(type) {
	case *corev1.Node, *corev1.PersistentVolume, cache.DeletedFinalStateUnknown:
		return true
	case *corev1.PersistentVolumeClaim:
		return !r.driver.Idle() || metav1.HasAnnotation(o.ObjectMeta, folder.StatusAnnotation)
	case *corev1.ConfigMap:
		return o.Namespace == rebalance.StateNamespace && o.Name == rebalance.StateName
	case *corev1.Pod:
		return !r.driver.Idle() || rebalance.IsSuccessor(o) || annotated(&o.ObjectMeta)
	case *appsv1.Deployment:
		return !r.driver.Idle() || annotated(&o.ObjectMeta)
	case *appsv1.StatefulSet:
		return !r.driver.Idle() || annotated(&o.ObjectMeta)
	}
	return !r.driver.Idle()
}

func cached[T any](informer cache.SharedIndexInformer) (all []*T) {
	for _, obj := range informer.GetStore().List() {
		all = append(all, obj.(*T))
	}
	return all
}

func (r *rebalancer) facts(ctx context.Context, api kubernetes.Interface) rebalance.Facts {
	return rebalance.Facts{
		Written: func(pod *corev1.Pod) (string, error) { return localfiles.Written(ctx, api, pod) },
		Lacks: func(pod *corev1.Pod) error {
			missing, err := successor.Missing(ctx, api, successor.Needs(pod))
			if missing != "" {
				return errors.New(missing)
			}
			return err
		},
		Nodes: cached[corev1.Node](r.Core().V1().Nodes().Informer()), Pods: cached[corev1.Pod](r.Core().V1().Pods().Informer()),
		Deployments: cached[appsv1.Deployment](deploymentsOf(r)), ReplicaSets: cached[appsv1.ReplicaSet](replicaSetsOf(r)),
		StatefulSets: cached[appsv1.StatefulSet](statefulSetsOf(r)), Budgets: cached[policyv1.PodDisruptionBudget](budgetsOf(r)),
		Autoscalers: cached[autoscalingv2.HorizontalPodAutoscaler](autoscalersOf(r)),
		Claims:      cached[corev1.PersistentVolumeClaim](claimsOf(r)), Volumes: cached[corev1.PersistentVolume](volumesOf(r)),
	}
}

// stored reads the cache that the scheduler reads: it knows where a pod is to go before that is evicted.
func (r *rebalancer) stored() *corev1.ConfigMap {
	stored, _ := r.Core().V1().ConfigMaps().Lister().ConfigMaps(rebalance.StateNamespace).Get(rebalance.StateName) // or nil
	return stored
}
