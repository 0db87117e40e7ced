package node

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/node/eviction"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/node/usage"
	"github.com/rundigitalplatform/rookery/runtime"
)

// active is the pod if it runs, or is about to, and has not been told to end.
func (w *worker) active() (*v1.Pod, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.pod, w.view.sandbox != nil && w.ending.halt.Since.IsZero() && !w.steps.closed
}

// evict ends the pod for good: it fails, and nothing of it is kept but the object. False:
// it is about to end anyway.
func (w *worker) evict(message string, grace time.Duration, condition *v1.PodCondition, notes map[string]string) bool {
	w.mu.Lock()
	if !w.ending.halt.Since.IsZero() || w.steps.closed {
		w.mu.Unlock()
		return false
	}
	pod := w.pod
	if condition != nil {
		condition.LastTransitionTime = metav1.Now()
	}
	w.giveUp(evicted, message, grace, condition)
	w.mu.Unlock()
	w.a.events.AnnotatedEventf(pod, notes, v1.EventTypeWarning, evicted, "%s", message)
	w.kick()
	return true
}

// The reasons are kubelet's.
const (
	evicted     = "Evicted"
	unexpected  = "UnexpectedAdmissionError"
	outOfPrefix = "OutOf" // and a resource
)

// giveUp lets the pod end as failed and leave nothing behind. Called with mu.
func (w *worker) giveUp(reason, message string, grace time.Duration, condition *v1.PodCondition) {
	w.ending.reason, w.ending.message, w.ending.disruption = reason, message, condition
	w.ending.halt.Since, w.ending.halt.Grace, w.ending.halt.Discard = time.Now(), grace, true
}

// givenUp says whether that is the reason of a pod that was evicted or rejected.
func givenUp(reason string) bool {
	return reason == evicted || reason == preempting || reason == unexpected || strings.HasPrefix(reason, outOfPrefix)
}

// discarded: nothing of the pod is left on this machine.
func (w *worker) discarded() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.ending.torn == 2 || w.steps.closed
}

// cameUnderPressure reports whether the pod was admitted during resource pressure. Its successor would come here too.
func (w *worker) cameUnderPressure() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.admission.pressed
}

// restartLargest restarts the container that holds most of the memory or process ids, in place and with its files, and
// returns its id. "": it would not start again, or its memory is that of a volume, which only an eviction frees.
func (w *worker) restartLargest(ctx context.Context, t eviction.Threshold, why string, grace time.Duration) (string, error) {
	counted, err := w.counters(ctx)
	if err != nil {
		return "", err
	}
	if len(counted.Containers) == 0 {
		return "", runtime.ErrNotFound
	}
	largest := slices.MaxFunc(counted.Containers, func(a, b usage.Container) int {
		if ofMemory(t) {
			return cmp.Compare(a.Memory, b.Memory)
		}
		return cmp.Compare(a.Processes, b.Processes)
	})
	defer w.kick()
	w.mu.Lock()
	defer w.mu.Unlock()
	inMemory := func(v v1.Volume) bool { return v.EmptyDir != nil && v.EmptyDir.Medium == v1.StorageMediumMemory }
	if ofMemory(t) && largest.Anonymous < largest.Memory/2 && slices.ContainsFunc(w.pod.Spec.Volumes, inMemory) {
		return "", nil
	}
	// It may exit with 0 when it is told to stop.
	c := spec.Find(w.pod, largest.Name)
	if c == nil || !plan.Restarts(w.pod, c, &v1.ContainerStateTerminated{}) || !w.ending.halt.Since.IsZero() {
		return "", nil
	}
	known := w.container(largest.ID)
	known.unhealthy, known.starved = why+"Container "+c.Name+" will be restarted", new(int64(max(grace, hardGrace)/time.Second))
	return largest.ID, nil
}

// runs reports whether a container of the pod does.
func (w *worker) runs(id string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.view.sandbox != nil && slices.ContainsFunc(w.view.sandbox.Containers, func(c runtime.Container) bool {
		return c.ID == id && c.State == runtime.Running
	})
}
