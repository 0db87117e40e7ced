package node

import (
	"cmp"
	"context"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/node/eviction"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/node/usage"
	"github.com/rundigitalplatform/rookery/runtime"
)

// evict ends the pod for good: it fails, and only its object remains. It reports false if the pod is already ending.
// disruption and annotations may be nil.
func (w *worker) evict(message string, grace time.Duration, disruption *v1.PodCondition,
	annotations map[string]string) (done bool) {
	w.call(func(s *podState) {
		if done = !s.ending.begun() && !w.closed(); done {
			s.ending.giveUp(evicted, message, grace, disruption)
			s.a.events.AnnotatedEventf(s.pod, annotations, v1.EventTypeWarning, evicted, "%s", message)
			s.warn("pod is evicted", "reason", message)
			s.requestStep()
		}
	})
	return done
}

// discarded reports whether nothing of the pod is left on this machine.
func (w *worker) discarded() bool { return w.snapshot().ending.torn == tornRemoved || w.closed() }

// restartLargest restarts the container that holds most of the memory or process IDs, in place and with its files, and
// returns its ID. It returns "" if the container would not start again, or if its memory is that of a volume, which only an
// eviction frees.
func (w *worker) restartLargest(ctx context.Context, t eviction.Threshold, why string,
	grace time.Duration) (id string, err error) {
	snap := w.snapshot()
	counted, err := snap.meter().counters(ctx)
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
	inMemory := func(v v1.Volume) bool { return v.EmptyDir != nil && v.EmptyDir.Medium == v1.StorageMediumMemory }
	if ofMemory(t) && largest.Anonymous < largest.Memory/2 && slices.ContainsFunc(snap.pod.Spec.Volumes, inMemory) {
		return "", nil
	}
	// It may exit with 0 at the stop signal.
	if c := spec.Find(snap.pod, largest.Name); c == nil || !plan.Restarts(snap.pod, c, &v1.ContainerStateTerminated{}) {
		return "", nil
	}
	w.call(func(s *podState) {
		if s.ending.begun() {
			return
		}
		known := s.attempts.of(largest.ID)
		known.unhealthy = why + "Container " + largest.Name + " will be restarted"
		known.starved, id = new(int64(max(grace, hardGrace)/time.Second)), largest.ID
		s.requestStep()
	})
	return id, nil
}
