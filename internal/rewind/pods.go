package rewind

import (
	"context"
	"fmt"
	"path"
	"slices"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/internal/claims"
)

// stopPods ends the pods that may have the files of reserved volumes, or of their groups. Each is an [*Obstacle] until it
// is gone. Their successors wait for the volumes, and are left alone.
func (w *replacement) stopPods(ctx context.Context, pending []*State) (waits error) {
	pods, err := w.users(ctx, pending)
	if err != nil {
		return err
	}
	if w.old == nil {
		w.old = map[types.UID]bool{}
		for _, pod := range pods {
			w.old[pod.UID] = !w.ordered && replaceable(&pod) == nil
		}
	}
	for _, pod := range pods {
		if !w.old[pod.UID] && !started(&pod) {
			continue
		}
		if pod.DeletionTimestamp == nil {
			if err := w.stop(ctx, &pod); err != nil {
				return err
			}
		}
		if w.Alive(pod.Spec.NodeName) { // on a peer that is away it is fenced before its volumes go on
			waits = NotNow("pod %s on %s has not ended yet", pod.Name, pod.Spec.NodeName)
		}
	}
	return waits
}

// users are the unfinished pods of the groups of volumes.
func (w *replacement) users(ctx context.Context, of []*State) ([]v1.Pod, error) {
	used := map[string]bool{}
	for _, s := range of {
		for _, r := range s.group {
			used[path.Base(r.Claim)] = true
		}
	}
	pods, err := claims.UnfinishedPods(ctx, w.API, path.Dir(of[0].Record.Claim))
	return slices.DeleteFunc(pods, func(pod v1.Pod) bool {
		return !slices.ContainsFunc(claims.OfPod(&pod), func(claim string) bool { return used[claim] })
	}), err
}

// started tells whether a container of a pod has run, so that the pod has its volumes.
func started(pod *v1.Pod) bool {
	containers := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	return slices.ContainsFunc(containers, func(c v1.ContainerStatus) bool { return c.State.Waiting == nil || c.RestartCount > 0 })
}

// stop evicts a pod. A budget that refuses is overridden: it would refuse for ever, since no successor can start.
func (w *replacement) stop(ctx context.Context, pod *v1.Pod) error {
	if err := replaceable(pod); err != nil {
		return err
	}
	fmt.Fprintf(w.Out, "Pod %s ends.\n", pod.Name)
	err := claims.Stop(ctx, w.API, pod, claims.Stopping{})
	if apierrors.IsTooManyRequests(err) {
		fmt.Fprintf(w.Out, "The PodDisruptionBudget of pod %s is overridden, as in an update.\n", pod.Name)
		err = claims.Stop(ctx, w.API, pod, claims.Stopping{Delete: true})
	}
	if err != nil {
		return fmt.Errorf("stop pod %s: %w", pod.Name, err)
	}
	return nil
}
