package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	clientretry "k8s.io/client-go/util/retry"
	jobutil "k8s.io/kubernetes/pkg/controller/job/util"

	"github.com/rundigitalplatform/rookery/api/replica/rerun"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/control/rollout"
)

const undoManager = "rookery-undo"

// undo carries out the spec's request: first the data, then the workloads, and then the answer, after which step
// releases the pods. All of it may be repeated.
func (u *undoer) undo(ctx context.Context, cached *checkpoint.Checkpoint) error {
	cp, err := u.checkpoints.Get(ctx, cached.Ref()) // workloads are changed before the write that would conflict
	if err != nil || !cp.Undoing() {
		return err
	}
	request, answer := cp.Spec.Undo, cp.Status.Restore
	undone := &checkpoint.Undone{ID: request.ID, At: metav1.Now()}
	asked := cp.Spec.Restore != nil && cp.Spec.Restore.ID == request.ID && !cp.Spec.Restore.Release
	answered := answer != nil && answer.ID == request.ID
	withData := request.Reason == "" || answered || cp.Spec.Restore != nil && cp.Spec.Restore.ID == request.ID
	switch {
	case !withData || cp.UndoRestores() && cp.Status.Phase != checkpoint.Restoring:
	case cp.Status.Phase == checkpoint.Restoring, cp.Restorable() && asked && !answered:
		return nil
	case !answered:
		undone.Refused = "the restore was withdrawn, or the Checkpoint has no data"
	case !answer.Gone || request.Reason == "":
		undone.Refused = answer.Refused
	}
	if undone.Refused == "" {
		if err := u.takeBack(ctx, cp, undone); err != nil {
			return err
		}
	}
	if err := u.answer(ctx, cp.Ref(), request, undone); err != nil {
		return err
	}
	u.env.logger.Info("update is undone", "checkpoint", cp.Ref().String(), "reason", request.Reason, "data", cp.UndoRestores(),
		"refused", undone.Refused)
	return nil
}

// answer outlasts conflicts, because a second pass would find nothing to take back, and so have nothing to report.
func (u *undoer) answer(ctx context.Context, ref checkpoint.Ref, request *checkpoint.Undo, undone *checkpoint.Undone) error {
	return clientretry.RetryOnConflict(clientretry.DefaultRetry, func() error {
		cp, err := u.checkpoints.Get(ctx, ref)
		if err == nil {
			cp.Status.Outcome.Undone = undone
			for key, usage := range cp.Status.Outcome.Usage {
				usage.Undone = usage.Undone || undone.Refused == "" && request.Covers(key)
				cp.Status.Outcome.Usage[key] = usage
			}
			_, err = u.checkpoints.UpdateStatus(ctx, cp)
		}
		return err
	})
}

func (u *undoer) takeBack(ctx context.Context, cp *checkpoint.Checkpoint, undone *checkpoint.Undone) error {
	steps, err := u.checkpoints.Steps(ctx, cp)
	if errors.Is(err, checkpoint.ErrNoHistory) {
		undone.Left = append(undone.Left, err.Error())
	} else if err != nil {
		return err
	}
	for _, step := range steps {
		w, _ := templated(step.History.Object)
		if key := step.Kind + "/" + step.Name; !cp.Spec.Undo.Covers(key) || cp.Spec.Undo.Spares(key, step.History.Current()) {
			continue
		}
		blocked := cp.Blocks() && !checkpoint.OptedOut(w)
		if !blocked && !cp.UndoRestores() && (cp.Blocks() || step.To == nil || !undoesItself(w)) {
			continue // without the data, it has no reason to go back
		}
		did, err := u.carryOut(ctx, w, step, strings.TrimPrefix(cp.Spec.Undo.Reason, step.Kind+" "+step.Name+": "))
		if refusedForGood(err) {
			undone.Left = append(undone.Left, fmt.Sprintf("%s/%s: %.300v", step.Kind, step.Name, err))
			continue
		} else if err != nil {
			return fmt.Errorf("take back %s: %w", w, err)
		}
		undone.Workloads = append(undone.Workloads, step.Kind+"/"+step.Name+" "+did)
		data := map[bool]string{true: "with", false: "without"}[cp.UndoRestores()]
		w.tell(ctx, u.api, u.env.logger, corev1.EventTypeWarning, "UpdateUndone", "It %s, %s the data of Checkpoint %s. %s",
			did, data, cp.Name, cp.Spec.Undo.Reason)
	}
	return nil
}

var errCannotStop = errors.New("it came with the update, and a DaemonSet cannot be scaled to 0: delete it")

func refusedForGood(err error) bool {
	return errors.Is(err, errCannotStop) || apierrors.IsInvalid(err) || apierrors.IsForbidden(err) || apierrors.IsBadRequest(err)
}

// carryOut takes one workload back, and says how. reason is empty if a user has asked.
func (u *undoer) carryOut(ctx context.Context, w workload, step checkpoint.Step, reason string) (did string, err error) {
	switch {
	case step.To == nil && w.Kind == "DaemonSet":
		return "", errCannotStop
	case step.To == nil:
		const stop = `{"spec":{"replicas":0}}`
		return "is scaled to 0, since it came with the update", w.patch(ctx, u.api, types.MergePatchType, []byte(stop), undoManager)
	}
	did = fmt.Sprintf("is back at revision %d", step.To.Number)
	if set := triedAgainst(step); set != nil && reason != "" { // its template stays, as in any automatic rollback
		m := rollout.MarkOf(set)
		m.TakeBack(reason, time.Now())
		rollout.Write(set, m, rollout.TrafficOld)
		_, err = u.api.AppsV1().ReplicaSets(set.Namespace).Update(ctx, set, metav1.UpdateOptions{})
		return did, err
	}
	return did, revert(ctx, u.api, w, step.To, reason)
}

// triedAgainst returns the ReplicaSet that a Deployment with automatic rollback tries against the version to go back to.
func triedAgainst(step checkpoint.Step) *appsv1.ReplicaSet {
	d, is := step.History.Object.(*appsv1.Deployment)
	if !is {
		return nil
	}
	var sets []*appsv1.ReplicaSet
	for _, v := range step.History.Versions {
		sets = append(sets, v.Set)
	}
	way, _ := rollout.ParseWay(d.Annotations) // else there is no attempt
	if next, stable := rollout.Attempt(d, sets, way); stable == step.To.Set {
		return next
	}
	return nil
}

// revert gives a workload an earlier template, as `rollout undo` does. A StatefulSet remembers the reason.
func revert(ctx context.Context, api kubernetes.Interface, w workload, to *checkpoint.Version, reason string) error {
	type operation struct {
		Op    string `json:"op"`
		Path  string `json:"path"`
		Value any    `json:"value"`
	}
	operations := []operation{
		{"replace", "/metadata/resourceVersion", w.GetResourceVersion()}, {"replace", "/spec/template", to.Template},
	}
	if d, is := w.Object.(*appsv1.Deployment); is && d.Spec.Paused { // or it would go on with the new version
		operations = append(operations, operation{"replace", "/spec/paused", false})
	}
	if set, is := w.Object.(*appsv1.StatefulSet); is && reason != "" {
		set = set.DeepCopy()
		metav1.SetMetaDataAnnotation(&set.ObjectMeta, rollout.UndoneAnnotation, to.Revision+" "+reason)
		operations = append(operations, operation{"add", "/metadata/annotations", set.Annotations})
	}
	patch, err := json.Marshal(operations)
	if err != nil {
		return fmt.Errorf("encode the template: %w", err)
	}
	return w.patch(ctx, api, types.JSONPatchType, patch, undoManager)
}

// takenBack tells whether a Job is of an update that was undone, and has yet to get the [rerun.SuspendedAnnotation]: one that
// would run again on restored data or without its snapshots, or one that has failed.
func takenBack(cp *checkpoint.Checkpoint, job *batchv1.Job) bool {
	var at *metav1.Time
	if undone := cp.Status.Outcome.Undone; cp.RestoredFor("Job", job.Name) {
		at = &cp.Status.Restore.At
	} else if cp.Blocks() {
		at = &cp.Status.Since
	} else if undone != nil && undone.Refused == "" && jobutil.IsJobFinished(job) {
		at = &undone.At
	}
	return at != nil && slices.Contains(cp.Status.Outcome.Jobs, job.Name) && !jobutil.IsJobSucceeded(job) &&
		!rerun.Began(job).Before(cp.CreationTimestamp.Time) && rerun.Began(job).Before(at.Time) &&
		job.Annotations[rerun.SuspendedAnnotation] != cp.Name
}

// suspendJobs keeps a migration of the failed version from trying again on the restored data, and from holding up the
// old version's pods that depend on it.
func (u *undoer) suspendJobs(ctx context.Context, cp *checkpoint.Checkpoint) error {
	for _, name := range cp.Status.Outcome.Jobs {
		job, err := u.jobs.Jobs(cp.Namespace).Get(name)
		if err != nil || !takenBack(cp, job) {
			continue
		}
		patch := fmt.Appendf(nil, `{"metadata":{"resourceVersion":%q,"annotations":{%q:%q}},"spec":{"suspend":%t}}`,
			job.ResourceVersion, rerun.SuspendedAnnotation, cp.Name, !jobutil.IsJobFinished(job))
		_, err = u.api.BatchV1().Jobs(cp.Namespace).
			Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: undoManager})
		if err != nil {
			return fmt.Errorf("suspend Job %s: %w", name, err)
		}
	}
	return nil
}
