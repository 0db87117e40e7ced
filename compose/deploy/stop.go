package deploy

import (
	"context"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
)

// Stop stops the containers of these services, or of all: each after those that depend on it. It returns when they have
// ended. grace, if not nil, shortens the seconds that they have for it. Their pods go, unless all containers of the
// service had ended before.
func (p *Project) Stop(ctx context.Context, services []string, grace *int64) error {
	s, err := p.snapshot(ctx)
	if err != nil {
		return err
	}
	if _, err := p.rememberHomes(ctx, s); err != nil {
		return err
	}
	chosen := s.selected(services)
	p.noteCompanions(chosen, services)
	for _, w := range slices.DeleteFunc(slices.Clone(chosen), (*workload).isIdle) { // those keep their pods
		if err := p.keepLayers(ctx, w); err != nil {
			return err
		}
	}
	return p.stop(ctx, chosen, grace)
}

// stop is [Project.Stop] for workloads. The pod of a `run` is deleted.
func (p *Project) stop(ctx context.Context, all []*workload, grace *int64) error {
	left := filter(all, func(w *workload) bool { return !w.isIdle() })
	if p.client.DryRun || len(left) == 0 {
		p.announce(left, "Stopped")
		return nil
	}
	began := map[key]time.Time{}
	return p.until(ctx, func(s *snapshot) (bool, error) {
		left = filter(left, func(w *workload) bool {
			now := s.workload(w.key())
			gone := now == nil || now.UID != w.UID || now.isIdle()
			if pod := s.lostOf(w); gone && pod != nil {
				p.warn(servicePath(w.Services[0].Service), "its peer %s is unreachable. If that is only cut off, the container "+
					"there runs until it is back", pod.Spec.NodeName)
			}
			if gone {
				p.announce([]*workload{w}, "Stopped")
			}
			return !gone
		})
		for _, w := range unneeded(left, all) {
			if err := p.stopOne(ctx, s.workload(w.key()), began, grace); err != nil {
				return false, err
			}
		}
		return len(left) == 0, nil
	})
}

// unneeded are those of some workloads on which none of the others depends, not even through any of all. Services of two
// pods may depend on each other both ways: neither pod then holds the other.
func unneeded(some, all []*workload) []*workload {
	needs := map[*workload][]*workload{}
	for _, w := range some {
		needs[w] = withAll([]*workload{w}, all, (*workload).dependsOn)
	}
	return filter(some, func(w *workload) bool {
		return !slices.ContainsFunc(some, func(other *workload) bool {
			return slices.Contains(needs[other], w) && !slices.Contains(needs[w], other)
		})
	})
}

// stopOne takes the next step with a workload that nothing depends on any more.
func (p *Project) stopOne(ctx context.Context, w *workload, began map[key]time.Time, grace *int64) error {
	since, begun := began[w.key()]
	if !begun {
		began[w.key()] = time.Now()
		p.announce([]*workload{w}, "Stopping")
		return p.setStopped(ctx, w, true)
	}
	for _, pod := range w.pods {
		if pod.DeletionTimestamp != nil && time.Since(since) > gracePeriod(pod)+3*tellAfter {
			p.warn(servicePath(w.Services[0].Service), "its peer %s has not confirmed that it has stopped: "+
				"`rookery status` says why", pod.Spec.NodeName)
		}
	}
	return p.hurry(ctx, w, grace)
}

// isIdle tells whether nothing of the workload runs, nor will.
func (w *workload) isIdle() bool {
	whole := w.kind != kindJob && len(w.current) >= int(w.view.Wanted) // its controller makes no more pods
	return (w.stopped || w.finished || whole) && w.view.Observed && !w.isActive()
}

func (w *workload) isActive() bool {
	return slices.ContainsFunc(w.pods, func(pod *v1.Pod) bool {
		return !hasEnded(pod) && endedContainers(pod) < len(pod.Spec.Containers)
	})
}

func (p *Project) announce(all []*workload, status string) {
	for _, w := range all {
		for _, c := range w.containers() {
			if c.State != Removing || c.Index <= int(max(w.view.Wanted, w.Replicas)) { // else another has taken its place
				p.progress("Container", c.Name, status)
			}
		}
	}
}

// setStopped has a workload's controller take all its pods away, or make them again.
func (p *Project) setStopped(ctx context.Context, w *workload, stopped bool) error {
	if w.kind == kindPod {
		return p.delete(ctx, kindPod, w, nil)
	}
	value, path := stopSwitch(w, stopped)
	return p.patch(ctx, w.key(), value, path...)
}

// stopSwitch is the field that stops and starts a workload, and its value.
func stopSwitch(w *workload, stopped bool) (value any, path []string) {
	switch w.kind {
	case kindJob:
		return stopped, []string{"spec", "suspend"}
	case kindDaemonSet:
		if stopped {
			value = "true"
		}
		return value, templatePath("spec", "nodeSelector", stoppedSelector)
	}
	if value = int64(w.Replicas); stopped {
		value = int64(0)
	}
	return value, []string{"spec", "replicas"}
}

// hurry shortens the grace period of the pods that terminate. It deletes no other pod: its controller would start a
// second one while the first still has its files open.
func (p *Project) hurry(ctx context.Context, w *workload, grace *int64) error {
	if grace == nil {
		return nil
	}
	seconds := max(*grace, 1) // with 0 the API forgets a pod whose containers still run
	for _, pod := range w.pods {
		switch {
		case pod.DeletionTimestamp == nil:
		case time.Duration(seconds)*time.Second > gracePeriod(pod) && *grace > 1:
			p.warn(servicePath(w.Services[0].Service), "has only %s to stop, since --timeout cannot lengthen that: "+
				"set stop_grace_period", gracePeriod(pod))
		case seconds < ptr.Deref(pod.DeletionGracePeriodSeconds, 0):
			if err := p.delete(ctx, kindPod, pod, &seconds); err != nil {
				return err
			}
		}
	}
	return nil
}

func gracePeriod(pod *v1.Pod) time.Duration {
	return time.Duration(ptr.Deref(pod.Spec.TerminationGracePeriodSeconds, v1.DefaultTerminationGracePeriodSeconds)) * time.Second
}
