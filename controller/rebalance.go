package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"

	"github.com/rundigitalplatform/rookery/internal/operation"
	"github.com/rundigitalplatform/rookery/internal/volume/claims"
	"github.com/rundigitalplatform/rookery/rebalance"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/move"
)

// rebalancer does what [rebalance.Leader] says. The env's client has the rights of the ReplicaSet controller, and
// makes successors: admission policies see them come from where all replicas do.
type rebalancer struct {
	*env
	writer kubernetes.Interface // for all other writes
	leader *rebalance.Leader
	events record.EventRecorder
	idle   atomic.Bool
	timer  *time.Timer
}

func runRebalance(ctx context.Context, e *env) error {
	writer, err := e.adminClient()
	if err != nil {
		return err
	}
	w, events := newWaker(), record.NewBroadcaster()
	events.StartRecordingToSink(&typedcorev1.EventSinkImpl{Interface: writer.CoreV1().Events("")})
	defer events.Shutdown()
	r := &rebalancer{
		env: e, writer: writer, leader: rebalance.NewLeader(e.cfg.RebalanceAfter), timer: time.AfterFunc(time.Hour, w.wake),
		events: events.NewRecorder(scheme.Scheme, corev1.EventSource{Component: "rebalance"}),
	}
	defer r.timer.Stop()
	core := e.Core().V1()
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
	const never = 1000 * time.Hour // each change wakes, and the timer for each time
	e.loop(ctx, w, nil, never, r.reconcile)
	return nil
}

// matters tells whether a change of an object is a reason to look.
func (r *rebalancer) matters(obj any) bool {
	annotated := func(m *metav1.ObjectMeta) bool { return metav1.HasAnnotation(*m, rebalance.Annotation) }
	switch o := obj.(type) {
	case *corev1.Node, cache.DeletedFinalStateUnknown:
		return true
	case *corev1.ConfigMap:
		return o.Namespace == rebalance.StateNamespace && o.Name == rebalance.StateName
	case *corev1.Pod:
		return !r.idle.Load() || rebalance.IsSuccessor(o) || annotated(&o.ObjectMeta)
	case *appsv1.Deployment:
		return !r.idle.Load() || annotated(&o.ObjectMeta)
	case *appsv1.StatefulSet:
		return !r.idle.Load() || annotated(&o.ObjectMeta)
	}
	return !r.idle.Load()
}

func cached[T any](informer cache.SharedIndexInformer) (all []*T) {
	for _, obj := range informer.GetStore().List() {
		all = append(all, obj.(*T))
	}
	return all
}

func (r *rebalancer) facts() rebalance.Facts {
	return rebalance.Facts{
		Nodes: cached[corev1.Node](r.Core().V1().Nodes().Informer()), Pods: cached[corev1.Pod](r.Core().V1().Pods().Informer()),
		Deployments: cached[appsv1.Deployment](deploymentsOf(r)), ReplicaSets: cached[appsv1.ReplicaSet](replicaSetsOf(r)),
		StatefulSets: cached[appsv1.StatefulSet](statefulSetsOf(r)), Budgets: cached[policyv1.PodDisruptionBudget](budgetsOf(r)),
		Autoscalers: cached[autoscalingv2.HorizontalPodAutoscaler](autoscalersOf(r)),
		Claims:      cached[corev1.PersistentVolumeClaim](claimsOf(r)), Volumes: cached[corev1.PersistentVolume](volumesOf(r)),
	}
}

func (r *rebalancer) reconcile(ctx context.Context) error {
	r.idle.Store(false) // what changes during this look is seen by the next
	began := time.Now()
	// The scheduler reads this cache, too: it knows where a pod is to go before that is evicted.
	stored, _ := r.Core().V1().ConfigMaps().Lister().ConfigMaps(rebalance.StateNamespace).Get(rebalance.StateName) // or nil
	state, err := rebalance.ReadState(stored)
	if err != nil {
		r.logger.Warn("the state of rebalancing is taken as empty", "err", err)
	}
	facts := r.facts()
	if err := r.lock(ctx, state, facts); errors.As(err, new(*operation.Busy)) {
		r.leader.Refused(err)
	} else if err != nil {
		return err
	}
	step := r.leader.Next(facts, state, began)
	r.idle.Store(r.leader.Idle())
	if r.timer.Stop(); step.Wake > 0 {
		r.timer.Reset(step.Wake)
	}
	// Changes come in bursts, and a large cluster takes long to plan: this keeps to a tenth of a core.
	rest := time.After(max(100*time.Millisecond, 10*time.Since(began)))
	err = r.carryOut(ctx, step, stored, facts)
	select {
	case <-ctx.Done():
	case <-rest:
	}
	return err
}

// lock makes an operation of a request, with the claims of the move that is under way. Only such moves have any.
func (r *rebalancer) lock(ctx context.Context, state rebalance.State, facts rebalance.Facts) error {
	if r.cfg.Operations == nil || state.Request == nil || !state.Requested() {
		return nil
	}
	op := operation.For(operation.Rebalance, "Rebalance the peers", operation.Request{ID: state.Request.ID})
	for _, pv := range facts.Volumes {
		if state.Active != nil && slices.Contains(state.Active.Volumes, pv.Name) {
			op.Claims = append(op.Claims, volume.RecordOf(pv, nil).Claim)
		}
	}
	slices.Sort(op.Claims)
	return r.cfg.Operations.Begin(ctx, op)
}

func (r *rebalancer) carryOut(ctx context.Context, step rebalance.Step, stored *corev1.ConfigMap, facts rebalance.Facts) error {
	states := r.writer.CoreV1().ConfigMaps(rebalance.StateNamespace)
	if step.Targets != nil || step.Create != nil || step.Evict != nil || step.Delete != nil {
		now, err := states.Get(ctx, rebalance.StateName, metav1.GetOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return fmt.Errorf("read the state: %w", err)
		}
		if (err == nil) != (stored != nil) || err == nil && now.ResourceVersion != stored.ResourceVersion {
			return nil // the cache is behind, and wakes when it has caught up
		}
	}
	err := errors.Join(r.setTargets(ctx, step.Targets, facts), r.changePods(ctx, step), r.deletePod(ctx, step.Delete, facts))
	switch {
	case err != nil || step.State == nil:
	case stored == nil:
		_, err = states.Create(ctx, step.State.In(nil), metav1.CreateOptions{})
	default:
		_, err = states.Update(ctx, step.State.In(stored), metav1.UpdateOptions{})
	}
	if step.State != nil && (stale(err) || apierrors.IsAlreadyExists(err)) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, e := range step.Events {
		r.events.Event(e.Object, e.Type, e.Reason, e.Message)
		r.logger.Info("rebalancing", "reason", e.Reason, "message", e.Message)
	}
	return nil
}

// setTargets changes those of volumes, unless somebody else has since the facts were read.
func (r *rebalancer) setTargets(ctx context.Context, targets map[string]string, facts rebalance.Facts) error {
	for _, pv := range facts.Volumes {
		to, changes := targets[pv.Name]
		if !changes {
			continue
		}
		if err := move.Retarget(ctx, r.writer, pv.Name, pv.Annotations[volume.TargetAnnotation], to); err != nil && !stale(err) {
			return fmt.Errorf("set the target of volume %s: %w", pv.Name, err)
		}
	}
	return nil
}

// changePods creates or evicts one, and tells the leader of a refusal.
func (r *rebalancer) changePods(ctx context.Context, step rebalance.Step) (err error) {
	if pod := step.Create; pod != nil {
		if _, err = r.client.CoreV1().Pods(pod.Namespace).Create(ctx, pod, metav1.CreateOptions{}); apierrors.IsAlreadyExists(err) {
			return nil
		}
	} else if pod := step.Evict; pod != nil {
		err = claims.Stop(ctx, r.writer, pod, claims.Stopping{})
	}
	if err != nil {
		r.leader.Refused(err)
		return fmt.Errorf("move a pod: %w", err)
	}
	return nil
}

// deletePod deletes one, which may be nil. It spares a successor that has become a replica unseen by the cache.
func (r *rebalancer) deletePod(ctx context.Context, pod *corev1.Pod, facts rebalance.Facts) error {
	if pod == nil {
		return nil
	}
	pods := r.writer.CoreV1().Pods(pod.Namespace)
	if i := slices.IndexFunc(facts.Pods, func(old *corev1.Pod) bool { return rebalance.Surplus(pod, []*corev1.Pod{old}) }); i >= 0 {
		old, err := pods.Get(ctx, facts.Pods[i].Name, metav1.GetOptions{})
		if err != nil && !stale(err) {
			return fmt.Errorf("read the predecessor of pod %s/%s: %w", pod.Namespace, pod.Name, err)
		}
		if err != nil || !rebalance.Surplus(pod, []*corev1.Pod{old}) {
			return nil
		}
	}
	if err := claims.Stop(ctx, r.writer, pod, claims.Stopping{Delete: true}); err != nil {
		return fmt.Errorf("delete pod %s/%s: %w", pod.Namespace, pod.Name, err)
	}
	return nil
}
