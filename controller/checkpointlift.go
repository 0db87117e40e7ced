package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/checkpoint"
	"github.com/rundigitalplatform/rookery/podoptions"
	"github.com/rundigitalplatform/rookery/workloads"
)

const (
	liftCheckpointGate = `{"spec":{"schedulingGates":[{"$patch":"delete","name":"` + checkpoint.Gate + `"}]}}`
	// gatePoll is how often Checkpoints are read while a pod has waited for less than stopPatience.
	gatePoll = 200 * time.Millisecond
	// gathering is how long the snapshots of several workloads wait for the others to be changed too.
	gathering = 500 * time.Millisecond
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
	since map[types.UID]time.Time
}

func runCheckpointGates(ctx context.Context, e *env) error {
	w := newWaker()
	l := &lifter{gateRules: newGateRules(e), timer: time.AfterFunc(time.Hour, w.wake)}
	defer l.timer.Stop()
	var err error
	if l.adminClients, err = l.connect(); err != nil {
		return err
	}
	if err := errors.Join(w.on(allPodsOf(e)), e.synced(ctx, allPodsOf(e), jobsOf(e))); err != nil {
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
		if l.awaitsSnapshots(cp, pod) && due(cp, pods, time.Since(l.since[pod.UID])) {
			if err := l.take(ctx, cp); err != nil {
				return err
			}
		}
	}
	if l.waits(all, pod) {
		return nil
	}
	if outdated, err := l.outdated(ctx, all, pod); err != nil || outdated {
		return err
	}
	_, err := l.api.CoreV1().Pods(pod.Namespace).
		Patch(ctx, pod.Name, types.StrategicMergePatchType, []byte(liftCheckpointGate), metav1.PatchOptions{})
	return err
}

// due tells whether it is time for the snapshots, when a new pod has waited for so long.
func due(cp *checkpoint.Checkpoint, pods []*corev1.Pod, waited time.Duration) bool {
	stopping := slices.ContainsFunc(pods, func(pod *corev1.Pod) bool {
		return pod.Namespace == cp.Namespace && pod.DeletionTimestamp != nil && pod.Status.Phase == corev1.PodRunning &&
			cp.Stops(pod) && !podoptions.Lost(pod)
	})
	return (cp.Spec.By == "" || waited >= gathering) && (!stopping || waited >= stopPatience)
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
	if restoredUnder(all, pod) == nil {
		return false, nil
	}
	history, err := l.checkpoints.History(ctx, checkpoint.Workload{Namespace: pod.Namespace, Kind: kind, Name: name})
	if err != nil || history.Current() == checkpoint.RevisionOf(pod) {
		return false, err
	}
	if kind != "Deployment" && history.Current() != "" {
		err = l.api.CoreV1().Pods(pod.Namespace).Delete(ctx, pod.Name, *metav1.NewPreconditionDeleteOptions(string(pod.UID)))
	}
	return true, err
}
