package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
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
	// sourcesRead is when it last looked for Checkpoints without a Source.
	sourcesRead time.Time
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
	var decoded []*checkpoint.Checkpoint
	byNamespace := map[string][]*checkpoint.Checkpoint{}
	for _, obj := range u.informer.GetStore().List() {
		cp, err := checkpoint.Decode(obj)
		if errs = append(errs, err); err == nil {
			decoded, byNamespace[cp.Namespace] = append(decoded, cp), append(byNamespace[cp.Namespace], cp)
		}
	}
	errs = append(errs, u.adoptOrphans(ctx, decoded))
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
	if !cp.Spec.Armed && !cp.Watched() {
		return nil
	}
	pods, err := u.pods.Pods(cp.Namespace).List(labels.Everything())
	if err != nil {
		return fmt.Errorf("list pods: %w", err)
	}
	seen := u.observe(cp, all, pods)
	if !equality.Semantic.DeepEqual(seen, cp.Status.Outcome) {
		cp.Status.Outcome = seen
		_, err := u.checkpoints.UpdateStatus(ctx, cp)
		return err
	}
	isReady := func(s checkpoint.Sighting) bool { return s.Ready }
	someReady := slices.ContainsFunc(slices.Collect(maps.Values(seen.Pods)), isReady)
	fresh := time.Since(cp.Status.TakenAt.Time) < time.Minute // else only a Job has run, and nothing is due by time
	if cp.Undecided() && (fresh || len(seen.Changed) > 0) || someReady {
		u.timer.Reset(outcomePoll)
	}
	undo, groups, err := u.failure(ctx, cp, all, pods)
	switch {
	case err != nil:
		return err
	case undo.Reason != "":
		cp.AskForGroupUndo(undo, groups)
	case cp.Blocks() && cp.LeaderUndoes():
		cp.AskForUndo("its volumes could not be snapshotted, so it was not started: "+cp.Status.Message, false)
	case u.over(cp):
		cp.Spec.Armed = false
	default:
		return nil
	}
	_, err = u.checkpoints.Update(ctx, cp)
	return err
}

func (u *undoer) observe(cp *checkpoint.Checkpoint, all []*checkpoint.Checkpoint, pods []*corev1.Pod) checkpoint.Observed {
	next := *cp
	seen := &next.Status.Outcome
	jobs, _ := u.jobs.Jobs(cp.Namespace).List(labels.Everything()) // the store of an informer has no errors
	for _, job := range jobs {
		if cameWith(cp, job) && !slices.Contains(seen.Jobs, job.Name) {
			seen.Jobs = append(slices.Clip(seen.Jobs), job.Name)
		}
	}
	seen.Tracked = seen.Tracked && !superseded(cp, all)
	*seen, _ = next.Observe(pods, time.Now())
	return *seen
}

// superseded tells whether a workload that it has changed has had another update or restore since.
func superseded(cp *checkpoint.Checkpoint, all []*checkpoint.Checkpoint) bool {
	return slices.ContainsFunc(cp.Spec.Workloads, func(w checkpoint.Workload) bool {
		if !cp.Status.Outcome.Usage[w.Kind+"/"+w.Name].New || cp.Pending() {
			return false
		}
		last := checkpoint.Last(all, w.Kind, w.Name)
		return last != nil && last.Name != cp.Name && (last.Restored() || !mends(last, cp))
	})
}

// mends tells whether a later update may be an attempt to mend an earlier one, as a second `compose up` is. Its Checkpoint
// has what the earlier version has left, so the earlier one decides for as long as nothing has served.
func mends(later, earlier *checkpoint.Checkpoint) bool {
	gap := later.CreationTimestamp.Sub(earlier.CreationTimestamp.Time)
	return later.LeaderUndoes() && earlier.LeaderUndoes() && gap > 0 && gap < sameAttempt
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
	return w, is && w.Kind == kind
}
