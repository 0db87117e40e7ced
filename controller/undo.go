package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/tools/cache"
	jobutil "k8s.io/kubernetes/pkg/controller/job/util"

	"github.com/rundigitalplatform/rookery/checkpoint"
	"github.com/rundigitalplatform/rookery/rollout"
	"github.com/rundigitalplatform/rookery/workloads"
)

const (
	// outcomePoll is how often an update is looked at while neither version has served.
	outcomePoll = 2 * time.Second
	// undoRetry is how long after a refused restore an automatic undo is tried again.
	undoRetry = time.Minute
	// composeTime is how long a `compose up` may take to change all workloads. Its Checkpoint is disarmed then, in case
	// the command was killed.
	composeTime = 15 * time.Minute
)

// undoer follows the updates that have a Checkpoint: it records how they go, and takes back those that fail or of which
// a user asks that. See docs/design/updates.md.
type undoer struct {
	*env
	gateRules
	adminClients
	informer cache.SharedIndexInformer
	timer    *time.Timer
}

func runUndo(ctx context.Context, e *env) error {
	err := e.cfg.Kinds.AwaitObject(ctx, checkpoint.Group)
	if err != nil {
		return err
	}
	w := newWaker()
	u := &undoer{env: e, gateRules: newGateRules(e), timer: time.AfterFunc(time.Hour, w.wake)}
	defer u.timer.Stop()
	if u.adminClients, err = u.connect(); err != nil {
		return err
	}
	u.informer = u.checkpoints.Informer()
	watched := []cache.SharedIndexInformer{u.informer, allPodsOf(e), jobsOf(e), deploymentsOf(e), statefulSetsOf(e)}
	for _, informer := range watched {
		if err := w.on(informer); err != nil {
			return err
		}
	}
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	defer func() { cancel(); running.Wait() }()
	running.Go(func() { u.informer.RunWithContext(ctx) })
	if err := e.synced(ctx, watched...); err != nil {
		return err
	}
	e.loop(ctx, w, nil, rareTick, u.reconcile)
	return nil
}

func (u *undoer) reconcile(ctx context.Context) error {
	var errs []error
	byNamespace := map[string][]*checkpoint.Checkpoint{}
	for _, obj := range u.informer.GetStore().List() {
		cp, err := checkpoint.Decode(obj)
		if errs = append(errs, err); err == nil {
			byNamespace[cp.Namespace] = append(byNamespace[cp.Namespace], cp)
		}
	}
	for _, all := range byNamespace {
		for _, cp := range all {
			if err := u.step(ctx, cp, all); err != nil && !stale(err) {
				errs = append(errs, fmt.Errorf("follow the update of Checkpoint %s: %w", cp.Ref(), err))
			}
		}
	}
	return errors.Join(errs...)
}

// step writes to a Checkpoint at most once, by compare-and-set, so that nothing follows from an outdated one.
func (u *undoer) step(ctx context.Context, cp *checkpoint.Checkpoint, all []*checkpoint.Checkpoint) error {
	if err := u.suspendJobs(ctx, cp); err != nil {
		return err
	}
	if cp.Undoing() {
		return u.undo(ctx, cp)
	}
	if cp.Spec.Undo != nil && cp.Status.Phase == checkpoint.Held && cp.Status.Restore.ID == cp.Spec.Undo.ID {
		return u.checkpoints.Release(ctx, []checkpoint.Ref{cp.Ref()})
	}
	if !cp.Spec.Armed && (cp.Status.Phase != checkpoint.Taken || cp.Status.Outcome.Served) {
		return nil
	}
	pods, err := u.pods.Pods(cp.Namespace).List(labels.Everything())
	if err != nil {
		return fmt.Errorf("list pods: %w", err)
	}
	seen, outcome := u.observe(cp, all, pods)
	if !equality.Semantic.DeepEqual(seen, cp.Status.Outcome) {
		cp.Status.Outcome = seen
		_, err := u.checkpoints.UpdateStatus(ctx, cp)
		return err
	}
	isReady := func(s checkpoint.Sighting) bool { return s.Ready }
	if cp.Undecided() || slices.ContainsFunc(slices.Collect(maps.Values(seen.Pods)), isReady) {
		u.timer.Reset(outcomePoll)
	}
	why, err := u.failure(ctx, cp, outcome, pods)
	switch {
	case err != nil:
		return err
	case why != "":
		cp.AskForUndo(why, outcome.Disposable())
	case u.over(cp):
		cp.Spec.Armed = false
	default:
		return nil
	}
	_, err = u.checkpoints.Update(ctx, cp)
	return err
}

func (u *undoer) observe(cp *checkpoint.Checkpoint, all []*checkpoint.Checkpoint, pods []*corev1.Pod) (
	checkpoint.Observed, checkpoint.Outcome) {
	seen, outcome := cp.Observe(pods, time.Now())
	jobs, _ := u.jobs.Jobs(cp.Namespace).List(labels.Everything()) // the store of an informer has no errors
	for _, job := range jobs {
		if cameWith(cp, job) && !slices.Contains(seen.Jobs, job.Name) {
			seen.Jobs = append(slices.Clip(seen.Jobs), job.Name)
		}
	}
	if cp.Undecided() && superseded(cp, all) {
		seen.OldServed = true
	}
	return seen, outcome
}

// superseded tells whether one of its workloads has had another update since.
func superseded(cp *checkpoint.Checkpoint, all []*checkpoint.Checkpoint) bool {
	return slices.ContainsFunc(cp.Spec.Workloads, func(w checkpoint.Workload) bool {
		last := checkpoint.Last(all, w.Kind, w.Name)
		return last != nil && cp.CreationTimestamp.Before(&last.CreationTimestamp)
	})
}

// over tells whether the leader has to disarm a Checkpoint.
func (u *undoer) over(cp *checkpoint.Checkpoint) bool {
	switch {
	case !cp.Spec.Armed || !cp.LeaderUndoes():
		return false
	case cp.Spec.By != "":
		return time.Since(cp.CreationTimestamp.Time) > composeTime
	}
	return !cp.Pending() || !slices.ContainsFunc(cp.Spec.Workloads, func(w checkpoint.Workload) bool {
		_, exists := u.workload(cp.Namespace, w.Kind, w.Name)
		return exists
	}) && len(cp.Spec.Workloads) > 0
}

// workload returns a Deployment or StatefulSet from the cache.
func (u *undoer) workload(namespace, kind, name string) (workload, bool) {
	informer := deploymentsOf(u.env)
	if kind == "StatefulSet" {
		informer = statefulSetsOf(u.env)
	}
	obj, _, _ := informer.GetStore().GetByKey(namespace + "/" + name) // or nil
	w, is := templated(obj)
	return w, is && w.kind == kind
}

// failure says why an update has to be undone now; "": it need not. While the old version serves, or once the new one
// has, that is left to [rollout.Plan] and to statefulUndoer, which leave the data alone.
func (u *undoer) failure(ctx context.Context, cp *checkpoint.Checkpoint, outcome checkpoint.Outcome, pods []*corev1.Pod) (string, error) {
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
		return !stale(err) // the caller asks again
	}
	return slices.ContainsFunc(checkpoint.Of(all, w.kind, w.GetName()), func(cp *checkpoint.Checkpoint) bool {
		return cp.Undoing() || cp.Holding() ||
			cp.Undecided() && cp.DeletionTimestamp == nil && (cp.LeaderUndoes() || cp.Spec.Armed)
	})
}
