package controller

import (
	"context"
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	jobutil "k8s.io/kubernetes/pkg/controller/job/util"

	"github.com/rundigitalplatform/rookery/checkpoint"
	"github.com/rundigitalplatform/rookery/rollout"
	"github.com/rundigitalplatform/rookery/workloads"
)

// failure says why an update has to be undone now; "": it need not. While the old version serves, or once the new one
// has, that is left to [rollout.Plan] and to statefulUndoer, which leave the data alone.
func (u *undoer) failure(ctx context.Context, cp *checkpoint.Checkpoint, outcome checkpoint.Outcome,
	pods []*corev1.Pod) (string, error) {
	undone := cp.Status.Outcome.Undone
	if !cp.Undecided() || !cp.LeaderUndoes() || outcome.OldServes || cp.DeletionTimestamp != nil ||
		undone != nil && (undone.Refused == "" || time.Since(undone.At.Time) < undoRetry) {
		return "", nil
	}
	for _, of := range cp.Spec.Workloads {
		w, exists := u.workload(cp.Namespace, of.Kind, of.Name)
		if !exists || !undoesItself(w) || !slices.Contains(cp.Status.Outcome.Changed, of.Kind+"/"+of.Name) {
			continue
		}
		if u.failureOf(cp, w, pods, cp.IsNew) == "" {
			continue
		}
		// The pod that fails may be of a template that was replaced since.
		of.Namespace = cp.Namespace
		history, err := u.checkpoints.History(ctx, of)
		if err != nil {
			return "", err
		}
		current := history.Current()
		if w, exists = templated(history.Object); !exists || current == "" || current == of.Revision ||
			history.Version(of.Revision) == nil {
			continue
		}
		if why := u.failureOf(cp, w, pods, func(pod *corev1.Pod) bool { return checkpoint.RevisionOf(pod) == current }); why != "" {
			return fmt.Sprintf("%s %s: %s", of.Kind, of.Name, why), nil
		}
	}
	return "", nil
}

func undoesItself(w workload) bool {
	way, err := rollout.ParseWay(w.GetAnnotations())
	return err == nil && way.Undo
}

// failureOf says why the new version of a workload has failed, going by those of its pods that count.
func (u *undoer) failureOf(cp *checkpoint.Checkpoint, w workload, pods []*corev1.Pod, counts func(*corev1.Pod) bool) string {
	own := slices.DeleteFunc(slices.Clone(pods), func(pod *corev1.Pod) bool {
		kind, name := workloads.Of(pod)
		return kind != w.kind || name != w.GetName() || !counts(pod)
	})
	if d, is := w.Object.(*appsv1.Deployment); is {
		if why := rollout.Failure(d, own); why != "" {
			return why
		}
	} else if why := rollout.StatefulFailure(own, time.Now()); why != "" {
		return why
	}
	if !slices.ContainsFunc(own, func(pod *corev1.Pod) bool { return isGated(pod) }) { // by a dependency
		return ""
	}
	for _, name := range cp.Status.Outcome.Jobs {
		job, err := u.jobs.Jobs(cp.Namespace).Get(name)
		if err == nil && jobutil.IsJobFinished(job) && !jobutil.IsJobSucceeded(job) {
			return "it does not start, and the Job " + name + " has failed"
		}
	}
	return ""
}

// decides tells whether a workload's automatic rollback has to wait, because the data may have to go back first.
func (a *checkpointAccess) decides(ctx context.Context, w workload) bool {
	all, err := a.in(ctx, w.GetNamespace())
	if err != nil {
		return true // the caller asks again
	}
	return slices.ContainsFunc(checkpoint.Of(all, w.kind, w.GetName()), func(cp *checkpoint.Checkpoint) bool {
		return cp.Undoing() || cp.Holding() ||
			cp.Undecided() && cp.DeletionTimestamp == nil && (cp.LeaderUndoes() || cp.Spec.Armed)
	})
}
