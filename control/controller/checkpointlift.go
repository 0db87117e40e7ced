package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

const (
	liftCheckpointGate = `{"spec":{"schedulingGates":[{"$patch":"delete","name":"` + checkpoint.Gate + `"}]}}`
	// gatePoll is how often Checkpoints are read while a pod has waited for less than stopPatience.
	gatePoll = 200 * time.Millisecond
	// gathering is how long the snapshots of several workloads wait for the others to be changed too.
	gathering = time.Second
	// gatherPatience is how long they wait for a Source to change all of them. It may itself be waiting for the pod.
	gatherPatience = 15 * time.Second
	// stopPatience is how long they wait for old pods that are stopping, and may still acknowledge a write.
	stopPatience = time.Minute
)

func awaitsCheckpoint(obj any) bool {
	pod, is := obj.(*corev1.Pod)
	return is && pod.DeletionTimestamp == nil && checkpoint.Gated(pod)
}

// lifter asks for the snapshots when the first new pod waits, and lifts the gates that are no longer needed.
type lifter struct {
	gateRules
	adminClients
	timer *time.Timer
	// since is when this leader first saw each gated pod.
	since    map[types.UID]time.Time
	sourceIn func(ctx context.Context, namespace string, phases ...delivery.Phase) (bool, error)
	// applied is when a Source last changed each namespace while a pod waited there.
	applied map[string]time.Time
}

func runCheckpointGates(ctx context.Context, e *env) error {
	w := newWaker()
	l := &lifter{gateRules: newGateRules(e), timer: time.AfterFunc(time.Hour, w.wake)}
	l.sourceIn, l.applied = e.sourceIn, map[string]time.Time{}
	defer l.timer.Stop()
	var err error
	if l.adminClients, err = l.connect(); err != nil {
		return err
	}
	checkpoints := l.checkpoints.Informer() // it only wakes the loop, which reads them afresh
	watching, stop := context.WithCancel(ctx)
	var watch sync.WaitGroup
	defer watch.Wait()
	defer stop()
	watch.Go(func() { checkpoints.RunWithContext(watching) })
	if err := errors.Join(w.on(checkpoints), w.on(allPodsOf(e)), e.synced(ctx, allPodsOf(e), jobsOf(e))); err != nil {
		return err
	}
	e.loop(ctx, w, nil, rareTick, l.reconcile)
	return nil
}

func (l *lifter) reconcile(ctx context.Context) error {
	pods, err := l.pods.List(labels.Everything())
	if err != nil {
		return fmt.Errorf("list pods: %w", err)
	}
	gated, since, next := map[string][]*corev1.Pod{}, map[types.UID]time.Time{}, tick
	for _, pod := range pods {
		if !awaitsCheckpoint(pod) {
			continue
		}
		gated[pod.Namespace] = append(gated[pod.Namespace], pod)
		if since[pod.UID] = l.since[pod.UID]; since[pod.UID].IsZero() {
			since[pod.UID] = time.Now()
		}
		if time.Since(since[pod.UID]) < stopPatience {
			next = gatePoll
		}
		l.timer.Reset(next)
	}
	l.since = since
	maps.DeleteFunc(l.applied, func(namespace string, _ time.Time) bool { return gated[namespace] == nil })
	var errs []error
	for namespace, waiting := range gated {
		all, err := l.in(ctx, namespace)
		if errs = append(errs, err); err != nil {
			continue
		}
		for _, pod := range waiting {
			if err := l.look(ctx, all, pod, pods); err != nil && !stale(err) {
				errs = append(errs, fmt.Errorf("pod %s/%s: %w", namespace, pod.Name, err))
			}
		}
	}
	return errors.Join(errs...)
}

func (l *lifter) look(ctx context.Context, all []*checkpoint.Checkpoint, pod *corev1.Pod, pods []*corev1.Pod) error {
	for _, cp := range all {
		if cp.Spec.Take || !l.awaitsSnapshots(cp, pod) {
			continue
		}
		gathered, err := l.gathered(ctx, cp, pod)
		if err == nil && gathered && (!stopping(cp, pods) || time.Since(l.since[pod.UID]) >= stopPatience) {
			err = l.take(ctx, cp)
		}
		if err != nil {
			return err
		}
	}
	if l.waits(all, pod) {
		return nil
	}
	if slices.ContainsFunc(all, func(cp *checkpoint.Checkpoint) bool {
		return cp.Spec.Armed && cp.Spec.Required && !cp.LeaderUndoes() && cp.IsNew(pod)
	}) {
		// A Source that has given its update up has decided on the data, so no further pod of it may start.
		if undoes, err := l.sourceIn(ctx, pod.Namespace, delivery.Reverting); undoes || err != nil {
			return err
		}
	}
	if outdated, err := l.outdated(ctx, all, pod); err != nil || outdated {
		return err
	}
	_, err := l.api.CoreV1().Pods(pod.Namespace).
		Patch(ctx, pod.Name, types.StrategicMergePatchType, []byte(liftCheckpointGate), metav1.PatchOptions{})
	return err
}

// gathered tells whether a new pod has waited for long enough that the update's other workloads are changed too. An old
// pod that is stopped only after the snapshots has served since, and so keeps its volumes from going back.
func (l *lifter) gathered(ctx context.Context, cp *checkpoint.Checkpoint, pod *corev1.Pod) (bool, error) {
	waited := time.Since(l.since[pod.UID])
	if kind, _ := workloads.Of(pod); !cp.LeaderUndoes() && kind != "Job" && waited < gatherPatience { // a hook is awaited
		if applies, err := l.sourceIn(ctx, cp.Namespace, delivery.Applying); applies || err != nil {
			l.applied[cp.Namespace] = time.Now()
			return false, err
		}
	}
	single := cp.Spec.By == "" || metav1.HasAnnotation(cp.ObjectMeta, checkpoint.SingleAnnotation)
	return single || min(waited, time.Since(l.applied[cp.Namespace])) >= gathering, nil
}

// stopping tells whether an old pod of a Checkpoint, or one with a claim in another namespace of its set, has yet to end.
func stopping(cp *checkpoint.Checkpoint, pods []*corev1.Pod) bool {
	return slices.ContainsFunc(pods, func(pod *corev1.Pod) bool {
		switch {
		case pod.DeletionTimestamp == nil || pod.Status.Phase != corev1.PodRunning || podoptions.Lost(pod):
			return false
		case pod.Namespace == cp.Namespace:
			return cp.Stops(pod)
		}
		return slices.Contains(cp.Spec.Namespaces, pod.Namespace) && mountsClaim(&pod.Spec)
	})
}

// leftBlocked tells whether a workload has no checkpoint to start its new version with, and could not be taken back.
func leftBlocked(cp *checkpoint.Checkpoint, w workload) bool {
	undone := cp.Status.Outcome.Undone
	return cp.Blocks() && undone != nil && !checkpoint.OptedOut(w) &&
		strings.Contains(strings.Join(undone.Left, "\n"), w.Kind+"/"+w.GetName()+":")
}

// outdated tells whether a pod is of an update whose data was taken back, and must never start. It deletes such a pod
// unless its controller will.
func (l *lifter) outdated(ctx context.Context, all []*checkpoint.Checkpoint, pod *corev1.Pod) (bool, error) {
	kind, name := workloads.Of(pod)
	if kind == "Job" { // see suspendJobs
		job, err := l.api.BatchV1().Jobs(pod.Namespace).Get(ctx, name, metav1.GetOptions{})
		return err != nil || !metav1.IsControlledBy(pod, job) || job.Spec.Suspend != nil && *job.Spec.Suspend ||
			slices.ContainsFunc(all, func(cp *checkpoint.Checkpoint) bool { return takenBack(cp, job) }), err
	}
	cp := restoredUnder(all, pod)
	if cp == nil {
		return false, nil
	}
	history, err := l.checkpoints.History(ctx, checkpoint.Workload{Namespace: pod.Namespace, Kind: kind, Name: name})
	if err != nil {
		return false, err
	}
	if w, _ := templated(history.Object); history.Current() == checkpoint.RevisionOf(pod) {
		return w.Wanted == 0 || leftBlocked(cp, w), nil
	}
	if kind != "Deployment" && history.Current() != "" {
		err = l.api.CoreV1().Pods(pod.Namespace).Delete(ctx, pod.Name, *metav1.NewPreconditionDeleteOptions(string(pod.UID)))
	}
	return true, err
}
