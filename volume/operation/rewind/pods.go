package rewind

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// stopPods ends the pods that may have the files of reserved volumes, or of their groups. Each is an [*executor.Obstacle] until it
// is gone. Their successors wait for the volumes, and are left alone.
func (w *replacement) stopPods(ctx context.Context, run *executor.Run, pending []*State) (waits error) {
	pods, err := w.users(ctx, pending)
	if err != nil {
		return err
	}
	if w.old == nil {
		w.old = map[types.UID]bool{}
		for _, pod := range pods {
			w.old[pod.UID] = !w.ordered && run.Step() == operation.StopPods && replaceable(&pod) == nil
		}
	}
	for _, pod := range pods {
		if !w.old[pod.UID] && !started(&pod) {
			continue
		}
		if pod.DeletionTimestamp == nil {
			if err := stop(ctx, run, &pod); err != nil {
				return err
			}
		}
		if w.Alive(pod.Spec.NodeName) { // on a peer that is away it is fenced before its volumes go on
			waits = executor.NotNow("pod %s on %s has not ended yet", pod.Name, pod.Spec.NodeName)
		}
	}
	return waits
}

// awaitStopped waits until no pod of the reserved volumes is ending any more, or long after its grace period. Without
// the reservation its successor would start beside it.
func (w *replacement) awaitStopped(ctx context.Context, run *executor.Run) error {
	var reserved []*State
	for _, t := range w.targets {
		if now, err := w.Read(ctx, []Target{t}); err == nil && now[0].ours() {
			reserved = append(reserved, now...)
		} else if err != nil && !errors.As(err, new(*executor.Obstacle)) {
			return err
		}
	}
	pods, err := w.users(ctx, reserved)
	for _, pod := range pods {
		grace := time.Duration(min(ptr.Deref(pod.DeletionGracePeriodSeconds, 0), math.MaxInt32)) * time.Second
		if pod.DeletionTimestamp != nil && started(&pod) && w.Alive(pod.Spec.NodeName) && !run.Lasted("release", true, grace+patience) {
			return executor.NotNow("the restore is cancelled, and pod %s has to end before its replacement starts; "+
				"`rookery -n %s delete pod %[1]s --now` kills it", pod.Name, pod.Namespace)
		}
	}
	return err
}

// Blocking returns the pods that keep ordered volumes from going back, because they run with others of their groups.
// Their successors wait for the volumes.
func (v Volumes) Blocking(ctx context.Context, all []*State) ([]v1.Pod, error) {
	all = slices.DeleteFunc(slices.Clone(all), func(s *State) bool { return s.Record.Restore.Name != s.From.Name || s.promoted() })
	if len(all) == 0 {
		return nil, nil
	}
	pods, err := v.users(ctx, all)
	return slices.DeleteFunc(pods, func(pod v1.Pod) bool { return !started(&pod) }), err
}

// users are the unfinished pods of the groups of volumes.
func (v Volumes) users(ctx context.Context, of []*State) ([]v1.Pod, error) {
	return claims.Pods(ctx, v.API, "", groupClaims(of)...)
}

// Vacate is [executor.Run.Vacate] for the groups of volumes.
func Vacate(ctx context.Context, run *executor.Run, all []*State) error {
	return run.Vacate(ctx, groupClaims(all)...)
}

func groupClaims(of []*State) (used []string) {
	for _, s := range of {
		for _, r := range s.group {
			if r.Claim != "" && !slices.Contains(used, r.Claim) {
				used = append(used, r.Claim)
			}
		}
	}
	return used
}

// started tells whether a container of a pod has run, so that the pod has its volumes.
func started(pod *v1.Pod) bool {
	containers := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	return slices.ContainsFunc(containers, func(c v1.ContainerStatus) bool {
		inherited := podoptions.Stopped(pod) && c.ContainerID == "" // its end is that of its predecessor
		return c.State.Waiting == nil && !inherited || c.RestartCount > 0
	})
}

// stop evicts a pod. A budget that refuses is overridden: it would refuse for ever, since no successor can start.
func stop(ctx context.Context, run *executor.Run, pod *v1.Pod) error {
	if err := replaceable(pod); err != nil {
		return err
	}
	run.Say("Pod %s ends.", pod.Name)
	err := run.Stop(ctx, pod, executor.Stopping{})
	if apierrors.IsTooManyRequests(err) {
		run.Say("The PodDisruptionBudget of pod %s is overridden, as in an update.", pod.Name)
		err = run.Stop(ctx, pod, executor.Stopping{Delete: true})
	}
	if err != nil {
		return fmt.Errorf("stop pod %s: %w", pod.Name, err)
	}
	return nil
}
