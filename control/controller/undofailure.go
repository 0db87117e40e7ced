package controller

import (
	"context"
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	jobutil "k8s.io/kubernetes/pkg/controller/job/util"

	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/control/rollout"
)

// failure says why the update of some groups has to be undone now, if that of any has. Once something in a group has
// served, that is left to [rollout.Plan] and to statefulUndoer, which leave the data alone.
func (u *undoer) failure(ctx context.Context, cp *checkpoint.Checkpoint, all []*checkpoint.Checkpoint, pods []*corev1.Pod) (
	undo checkpoint.Undo, groups []checkpoint.VolumeGroup, _ error) {
	undone := cp.Status.Outcome.Undone
	if !cp.Undecided() || !cp.LeaderUndoes() || cp.Asks() || cp.DeletionTimestamp != nil ||
		undone != nil && undone.Refused != "" && time.Since(undone.At.Time) < undoRetry {
		return undo, nil, nil
	}
	for _, of := range cp.Spec.Workloads {
		w, exists := u.workload(cp.Namespace, of.Kind, of.Name)
		if !exists || !undoesItself(w) {
			continue
		}
		g := cp.GroupOf(of.Kind, of.Name)
		first := func(earlier *checkpoint.Checkpoint) bool {
			theirs := earlier.GroupOf(of.Kind, of.Name)
			was, _ := earlier.Workload(of.Kind, of.Name)
			return mends(cp, earlier) && earlier.DeletionTimestamp == nil && was.Revision == of.Revision &&
				(earlier.TakesBack(of.Kind, of.Name) || earlier.Undecided() && theirs.GoesBack(checkpoint.IfUnserved))
		}
		if !g.Undecided(checkpoint.IfUnserved) || slices.ContainsFunc(checkpoint.Of(all, of.Kind, of.Name), first) {
			continue
		}
		if u.failureOf(cp, w, pods, cp.IsNew) == "" {
			continue
		}
		// The pod that fails may be of a template that was replaced since.
		of.Namespace = cp.Namespace
		history, err := u.checkpoints.History(ctx, of)
		if err != nil {
			return undo, nil, err
		}
		current := history.Current()
		if w, exists = templated(history.Object); !exists || current == "" || current == of.Revision ||
			history.Version(of.Revision) == nil {
			continue
		}
		if why := u.failureOf(cp, w, pods, func(pod *corev1.Pod) bool { return checkpoint.RevisionOf(pod) == current }); why != "" {
			for _, job := range u.failedJobs(cp) { // the migration that it waits for may have volumes of its own
				if theirs := cp.GroupOf("Job", job); !cp.Status.Outcome.Usage[of.Kind+"/"+of.Name].Started &&
					theirs.GoesBack(checkpoint.IfUnserved) {
					groups = append(groups, theirs)
				}
			}
			undo.Reason = fmt.Sprintf("%s %s: %s", of.Kind, of.Name, why)
			undo.Failed = map[string]string{of.Kind + "/" + of.Name: current}
			return undo, append(groups, g), nil
		}
	}
	return undo, nil, nil
}

func undoesItself(w workload) bool {
	way, err := rollout.ParseWay(w.GetAnnotations())
	return err == nil && way.Undo
}

// failureOf says why the new version of a workload has failed, going by those of its pods that count.
func (u *undoer) failureOf(cp *checkpoint.Checkpoint, w workload, pods []*corev1.Pod, counts func(*corev1.Pod) bool) string {
	own := slices.DeleteFunc(slices.Clone(pods), func(pod *corev1.Pod) bool {
		kind, name := workloads.Of(pod)
		return kind != w.Kind || name != w.GetName() || !counts(pod)
	})
	if d, is := w.Object.(*appsv1.Deployment); is {
		if why := rollout.Failure(d, own); why != "" {
			return why
		}
	} else if why := rollout.StatefulFailure(own, time.Now()); why != "" {
		return why
	}
	waits := slices.ContainsFunc(own, func(pod *corev1.Pod) bool { return isGated(pod) }) // for a dependency
	if failed := u.failedJobs(cp); waits && len(failed) > 0 {
		return "it does not start, and the Job " + failed[0] + " has failed"
	}
	return ""
}

func (u *undoer) failedJobs(cp *checkpoint.Checkpoint) []string {
	return slices.DeleteFunc(slices.Clone(cp.Status.Outcome.Jobs), func(name string) bool {
		job, err := u.jobs.Jobs(cp.Namespace).Get(name)
		return err != nil || !jobutil.IsJobFinished(job) || jobutil.IsJobSucceeded(job)
	})
}

// decides tells whether a workload's automatic rollback has to wait, because the data may have to go back first.
func (a *checkpointAccess) decides(ctx context.Context, w workload) bool {
	all, err := a.in(ctx, w.GetNamespace())
	if err != nil {
		return true // the caller asks again
	}
	return slices.ContainsFunc(checkpoint.Of(all, w.Kind, w.GetName()), func(cp *checkpoint.Checkpoint) bool {
		return cp.TakesBack(w.Kind, w.GetName()) ||
			cp.Watched() && cp.GroupOf(w.Kind, w.GetName()).Undecided(checkpoint.IfUnserved) &&
				cp.DeletionTimestamp == nil && (cp.LeaderUndoes() || cp.Spec.Armed)
	})
}
