package driver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/control/rebalance"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// pass takes the leader's next step, with the claims of the move that is under way locked.
func (d *Driver) pass(ctx context.Context, run *executor.Run, stored *corev1.ConfigMap, state rebalance.State) error {
	d.turn.Lock()
	defer d.turn.Unlock()
	d.idle.Store(false) // what changes during this look is seen by the next
	began, facts := time.Now(), d.Facts()
	if err := run.Lock(movingClaims(state, facts)...); errors.As(err, new(*operation.Busy)) {
		d.Leader.Refused(err)
	} else if err != nil {
		return err
	}
	step := d.Leader.Next(facts, state, began)
	d.idle.Store(d.Leader.Idle())
	if d.Timer.Stop(); step.Wake > 0 {
		d.Timer.Reset(step.Wake)
	}
	// Changes come in bursts, and a large cluster takes long to plan: this keeps to a tenth of a core.
	rest := time.After(max(100*time.Millisecond, 10*time.Since(began)))
	err := run.Enter(stepOfMove(state, step, facts))
	if err == nil {
		err = d.carryOut(ctx, run, step, stored, facts)
	}
	if begun := false; err == nil && step.Return != nil && d.Return != nil {
		if begun, err = d.Return(ctx, step.Return); begun {
			d.Leader.Begun(step.Return)
		}
	}
	select {
	case <-ctx.Done():
	case <-rest:
	}
	return err
}

func movingClaims(state rebalance.State, facts rebalance.Facts) (all []string) {
	for _, pv := range facts.Volumes {
		if state.Active != nil && slices.Contains(state.Active.Volumes, pv.Name) {
			all = append(all, volume.RecordOf(pv, nil).Claim)
		}
	}
	slices.Sort(all)
	return all
}

// stepOfMove names what the leader is about to do.
func stepOfMove(state rebalance.State, next rebalance.Step, facts rebalance.Facts) operation.Step {
	runs := func(pod *corev1.Pod) bool { return pod.UID == state.Active.UID && pod.DeletionTimestamp == nil }
	switch {
	case state.Active == nil:
		return operation.Lock
	case next.Evict != nil:
		return operation.StopPods
	case slices.ContainsFunc(facts.Pods, runs):
		return operation.CopyAhead
	}
	return operation.Commit
}

func (d *Driver) carryOut(ctx context.Context, run *executor.Run, step rebalance.Step, stored *corev1.ConfigMap,
	facts rebalance.Facts) error {
	states := d.Writer.CoreV1().ConfigMaps(rebalance.StateNamespace)
	if step.Targets != nil || step.Create != nil || step.Evict != nil || step.Delete != nil {
		now, err := states.Get(ctx, rebalance.StateName, metav1.GetOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return fmt.Errorf("read the state: %w", err)
		}
		if (err == nil) != (stored != nil) || err == nil && now.ResourceVersion != stored.ResourceVersion {
			return nil // the cache is behind, and wakes when it has caught up
		}
	}
	err := errors.Join(setTargets(ctx, run, step.Targets, facts), d.changePods(ctx, run, step),
		d.deletePod(ctx, run, step.Delete, facts))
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
		d.Events.Event(e.Object, e.Type, e.Reason, e.Message)
		d.Log.Info("rebalancing", "reason", e.Reason, "message", e.Message)
	}
	return nil
}

// setTargets changes those of volumes, unless somebody else has since the facts were read.
func setTargets(ctx context.Context, run *executor.Run, targets map[string]string, facts rebalance.Facts) error {
	for _, pv := range facts.Volumes {
		to, changes := targets[pv.Name]
		if !changes {
			continue
		}
		if err := run.Retarget(ctx, pv.Name, pv.Annotations[volume.TargetAnnotation], to); err != nil && !stale(err) {
			return fmt.Errorf("set the target of volume %s: %w", pv.Name, err)
		}
	}
	return nil
}

// changePods creates or evicts one, and tells the leader of a refusal.
func (d *Driver) changePods(ctx context.Context, run *executor.Run, step rebalance.Step) (err error) {
	if pod := step.Create; pod != nil {
		if _, err = d.Creator.CoreV1().Pods(pod.Namespace).Create(ctx, pod, metav1.CreateOptions{}); apierrors.IsAlreadyExists(err) {
			return nil
		}
	} else if pod := step.Evict; pod != nil {
		err = run.Stop(ctx, pod, executor.Stopping{})
	}
	if err != nil {
		d.Leader.Refused(err)
		return fmt.Errorf("move a pod: %w", err)
	}
	return nil
}

// deletePod deletes one, which may be nil. It spares a successor that has become a replica unseen by the cache.
func (d *Driver) deletePod(ctx context.Context, run *executor.Run, pod *corev1.Pod, facts rebalance.Facts) error {
	if pod == nil {
		return nil
	}
	pods := d.Writer.CoreV1().Pods(pod.Namespace)
	if i := slices.IndexFunc(facts.Pods, func(old *corev1.Pod) bool { return rebalance.Surplus(pod, []*corev1.Pod{old}) }); i >= 0 {
		old, err := pods.Get(ctx, facts.Pods[i].Name, metav1.GetOptions{})
		if err != nil && !stale(err) {
			return fmt.Errorf("read the predecessor of pod %s/%s: %w", pod.Namespace, pod.Name, err)
		}
		if err != nil || !rebalance.Surplus(pod, []*corev1.Pod{old}) {
			return nil
		}
	}
	if err := run.Stop(ctx, pod, executor.Stopping{Delete: true}); err != nil {
		return fmt.Errorf("delete pod %s/%s: %w", pod.Namespace, pod.Name, err)
	}
	return nil
}

// stale tells whether an object has changed or gone since it was read. Its news leads to another pass.
func stale(err error) bool { return apierrors.IsNotFound(err) || apierrors.IsConflict(err) }
