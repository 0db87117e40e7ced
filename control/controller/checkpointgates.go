package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	batchlisters "k8s.io/client-go/listers/batch/v1"

	"github.com/rundigitalplatform/rookery/api/replica/rerun"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

// straggling is for how long after a restore a controller may still make pods of the version that was taken back.
const straggling = 10 * time.Minute

// gateRules tell for which Checkpoints a pod waits.
type gateRules struct {
	*checkpointAccess
	jobs batchlisters.JobLister
}

func newGateRules(e *env) gateRules {
	return gateRules{newCheckpointAccess(e), e.Batch().V1().Jobs().Lister()}
}

// cameWith tells whether a Job is a part of an update, as a migration or a Helm hook is.
func cameWith(cp *checkpoint.Checkpoint, job *batchv1.Job) bool {
	owner := metav1.GetControllerOfNoCopy(job)
	return cp.Spec.Armed && cp.Spec.By != "" && cp.Spec.Restore == nil && (owner == nil || owner.Kind != "CronJob") &&
		!rerun.Began(job).Before(cp.CreationTimestamp.Time)
}

// awaitsSnapshots tells whether a pod must not start before a Checkpoint is taken.
func (g gateRules) awaitsSnapshots(cp *checkpoint.Checkpoint, pod *corev1.Pod) bool {
	lacks := cp.Pending() || cp.Blocks() && (cp.Spec.Armed || cp.Undoing())
	if kind, name := workloads.Of(pod); kind == "Job" && lacks {
		job, err := g.jobs.Jobs(cp.Namespace).Get(name)
		return err != nil || cameWith(cp, job) // the cache is behind only for a new one
	}
	return lacks && cp.IsNew(pod)
}

func (g gateRules) waits(all []*checkpoint.Checkpoint, pod *corev1.Pod) bool {
	return slices.ContainsFunc(all, func(cp *checkpoint.Checkpoint) bool {
		return g.awaitsSnapshots(cp, pod) || cp.Holding() && cp.Stops(pod)
	})
}

// restoredUnder returns the Checkpoint whose restored data a pod would get although it is of another version, or nil.
// One that has blocked its update counts too: its data is as before.
func restoredUnder(all []*checkpoint.Checkpoint, pod *corev1.Pod) *checkpoint.Checkpoint {
	kind, name := workloads.Of(pod)
	last := checkpoint.Last(all, kind, name)
	if kind != "Job" && last != nil && (last.RestoredFor(kind, name) || last.Blocks()) && last.IsNew(pod) {
		return last
	}
	return nil
}

func withGates(e *env, client kubernetes.Interface) kubernetes.Interface {
	return podHooks{create: newGateRules(e).create}.around(client)
}

func (g gateRules) create(ctx context.Context, pods namespacedPods, pod *corev1.Pod, o metav1.CreateOptions) (*corev1.Pod, error) {
	all, err := g.in(ctx, pods.namespace)
	switch {
	case err == nil:
	case mountsClaim(&pod.Spec):
		return nil, err
	default:
		g.logger.Warn("pod is created without a look at the checkpoints", "err", err)
	}
	restored := restoredUnder(all, pod)
	gate := g.waits(all, pod) || restored != nil && time.Since(restored.Status.Since.Time) < straggling
	if pod.Spec.NodeName != "" && g.waits(all, pod) { // a pod that names its node cannot have a gate
		return nil, g.holdBack(ctx, all, pod)
	}
	if gate && pod.Spec.NodeName == "" && !checkpoint.Gated(pod) {
		pod = pod.DeepCopy()
		pod.Spec.SchedulingGates = append(pod.Spec.SchedulingGates, corev1.PodSchedulingGate{Name: checkpoint.Gate})
	}
	return pods.Create(ctx, pod, o)
}

// holdBack is for a pod that has to wait and cannot be gated. Its controller tries again after the error.
func (g gateRules) holdBack(ctx context.Context, all []*checkpoint.Checkpoint, pod *corev1.Pod) error {
	errs := []error{errors.New("the pod waits for a checkpoint of its volumes")}
	for _, cp := range all {
		if g.awaitsSnapshots(cp, pod) {
			errs = append(errs, g.take(ctx, cp))
		}
	}
	return errors.Join(errs...)
}

func (g gateRules) take(ctx context.Context, cp *checkpoint.Checkpoint) error {
	admin, err := g.connect()
	if err != nil || cp.Spec.Take {
		return err
	}
	cp.Spec.Take = true
	if _, err := admin.checkpoints.Update(ctx, cp); err != nil {
		return fmt.Errorf("ask for the snapshots of Checkpoint %s: %w", cp.Ref(), err)
	}
	return nil
}
