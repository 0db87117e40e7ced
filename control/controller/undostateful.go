package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/control/rollout"
)

func hasUndo(obj any) bool {
	set, is := obj.(*appsv1.StatefulSet)
	return is && (set.Annotations[rollout.UndoAnnotation] != "" || set.Annotations[rollout.UndoneAnnotation] != "")
}

// statefulUndoer rolls back the StatefulSets that ask for it, where their data stays as it is.
type statefulUndoer struct {
	*checkpointAccess
	adminClients
}

func runStatefulUndo(ctx context.Context, e *env) (err error) {
	s, w := statefulUndoer{checkpointAccess: newCheckpointAccess(e)}, newWaker()
	if s.adminClients, err = s.connect(); err != nil {
		return err
	}
	sets, pods := statefulSetsOf(e), allPodsOf(e)
	if err := errors.Join(w.on(sets), w.on(pods), e.synced(ctx, sets, pods)); err != nil {
		return err
	}
	e.loop(ctx, w, nil, tick, func(ctx context.Context) (errs error) {
		for _, obj := range sets.GetStore().List() {
			if set := obj.(*appsv1.StatefulSet); hasUndo(set) && set.Status.ObservedGeneration >= set.Generation {
				if err := s.look(ctx, set); err != nil && !stale(err) {
					errs = errors.Join(errs, fmt.Errorf("roll back StatefulSet %s/%s: %w", set.Namespace, set.Name, err))
				}
			}
		}
		return errs
	})
	return nil
}

func (s statefulUndoer) look(ctx context.Context, set *appsv1.StatefulSet) error {
	all, err := s.pods.Pods(set.Namespace).List(labels.Everything())
	if err != nil {
		return fmt.Errorf("list pods: %w", err)
	}
	var updated, others []*corev1.Pod
	w, _ := templated(set)
	for _, pod := range all {
		switch own, current := w.Owns(pod, nil); {
		case !own || pod.DeletionTimestamp != nil:
		case current:
			updated = append(updated, pod)
		default:
			others = append(others, pod)
		}
	}
	if rollout.StatefulTakenBack(set) != "" {
		return s.replace(ctx, slices.DeleteFunc(others, podutil.IsPodReady))
	}
	why := rollout.StatefulFailure(updated, time.Now())
	if why == "" || !undoesItself(w) || set.Status.CurrentRevision == set.Status.UpdateRevision ||
		set.Labels[workloads.SourceLabel] != "" || s.decides(ctx, w) { // a Source would write the template again
		return nil
	}
	history, err := s.checkpoints.History(ctx, checkpoint.Workload{Namespace: set.Namespace, Kind: w.Kind, Name: set.Name})
	to := history.Version(set.Status.CurrentRevision)
	if err != nil || to == nil {
		return err
	}
	if err := revert(ctx, s.api, w, to, why); err != nil {
		return err
	}
	w.tell(ctx, s.api, s.logger, corev1.EventTypeWarning, "UpdateUndone", "Rolled back to revision %d: %s", to.Number, why)
	return nil
}

// replace deletes pods of the failed version. Kubernetes would wait for ever for them to become ready first.
func (s statefulUndoer) replace(ctx context.Context, pods []*corev1.Pod) error {
	for _, pod := range pods {
		only := metav1.NewPreconditionDeleteOptions(string(pod.UID))
		if err := s.api.CoreV1().Pods(pod.Namespace).Delete(ctx, pod.Name, *only); err != nil {
			return fmt.Errorf("delete pod %s: %w", pod.Name, err)
		}
	}
	return nil
}
