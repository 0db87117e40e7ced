package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/api/replica/keptlayers"
	"github.com/rundigitalplatform/rookery/api/replica/rerun"
)

// Stop stops the containers of these services, or of all: each after those that depend on it. It returns when they have
// ended. grace, if not nil, is the seconds that they have for it. A hook that fails stops no other, and is the error.
func (p *Project) Stop(ctx context.Context, services []string, grace *int64) error {
	s, err := p.snapshot(ctx)
	if err != nil {
		return err
	}
	hooks, err := p.stop(ctx, p.withCompanions(s, s.units(services, false)), podoptions.VerbStop, grace)
	return cmp.Or(err, hooks)
}

// stopper stops units with the verb stop or kill.
type stopper struct {
	*orders
	left  []unit
	began time.Time
	// hooks are the failures of pre_stop.
	hooks error
}

// stop returns the failures of hooks apart from the error that has ended it.
func (p *Project) stop(ctx context.Context, units []unit, verb podoptions.Verb, grace *int64) (hooks, _ error) {
	if len(units) == 0 {
		return nil, nil
	}
	t := &stopper{orders: p.orders(verb, dockerwire.OrderRequest{Timeout: grace}), left: units, began: time.Now()}
	err := p.until(ctx, func(s *snapshot) (bool, error) {
		for {
			before := len(t.left)
			if err := t.step(ctx, s); err != nil || len(t.left) == before || len(t.left) == 0 {
				return len(t.left) == 0, err
			}
		}
	})
	return t.hooks, err
}

// step orders the units on which nothing depends any more, and lets go of those that have ended.
func (t *stopper) step(ctx context.Context, s *snapshot) error {
	needed := map[string]bool{}
	for _, u := range t.left {
		if t.verb == podoptions.VerbStop {
			maps.Copy(needed, s.needs(u))
		}
	}
	free := filter(t.left, func(u unit) bool { return !needed[u.Service] || u.kind == kindPod })
	if len(free) == 0 { // descriptions that were written by hand may have a cycle
		free = t.left
	}
	var all []container.Container
	for _, u := range free {
		all = append(all, filter(s.containersOf(u), t.concerns)...)
	}
	words := map[podoptions.Verb][2]string{podoptions.VerbStop: {"Stopping", "Stopped"}, podoptions.VerbKill: {"Killing", "Killed"}}[t.verb]
	if err := t.give(ctx, all, words[0]); err != nil {
		return err
	}
	for _, u := range free {
		containers := filter(s.containersOf(u), func(c container.Container) bool { return c.Pod == nil || t.has(c) })
		if slices.ContainsFunc(containers, t.goesOn) || t.endsHidden(s.workload(u.key), u) {
			continue
		}
		if err := t.keepStopped(ctx, s.workload(u.key), containers); err != nil {
			return err
		}
		for _, c := range containers {
			t.noteHook(c)
			t.progress("Container", c.Name, words[1])
		}
		t.left = slices.DeleteFunc(slices.Clone(t.left), u.is)
	}
	return nil
}

// concerns tells whether a container gets the order. One that has ended by itself is told to stay so.
func (t *stopper) concerns(c container.Container) bool {
	return c.Pod != nil && !hasEnded(c.Pod) && (t.verb == podoptions.VerbStop || c.Active())
}

// goesOn tells whether the end of a container is still to be waited for.
func (t *stopper) goesOn(c container.Container) bool {
	done, err := t.done(c)
	switch {
	case err != nil && health.Silenced(c.Pod) && time.Since(t.began) < t.timeout(c.Pod):
		return true // its daemon may only be restarting
	case err != nil && health.Silenced(c.Pod):
		t.warn(servicePath(c.Service), "its peer %s is unreachable. If that is only cut off, the container there runs until "+
			"it is back", c.Peer)
	case err != nil:
		t.warn(servicePath(c.Service), "%v", err)
	}
	return !done && err == nil
}

// timeout is how long a container of a pod may take to end.
func (t *stopper) timeout(pod *v1.Pod) time.Duration {
	if t.verb == podoptions.VerbKill {
		return 0
	}
	return time.Duration(*cmp.Or(t.request.Timeout, pod.Spec.TerminationGracePeriodSeconds, new(int64(0)))) * time.Second
}

// endsHidden tells whether a container of a unit still runs in a deleted pod, whose successor has taken its name.
func (t *stopper) endsHidden(w *workload, u unit) bool {
	return w != nil && !t.client.DryRun && slices.ContainsFunc(w.Pods, func(pod *v1.Pod) bool {
		return pod.DeletionTimestamp != nil && !health.Silenced(pod) && container.StatusOf(pod, u.Container).State.Running != nil
	})
}

func (t *stopper) noteHook(c container.Container) {
	if c.Pod == nil || t.given[place{c.Pod.UID, c.Spec.Name}].id == "" {
		return
	}
	if err := podoptions.ReportOf(c.Pod, c.Spec.Name).PreStop.Err(); err != nil {
		t.hooks = errors.Join(t.hooks, fmt.Errorf("%s %w", c.Service, err))
	}
}

// keepStopped keeps a controller from making pods that would run: a Job's next try, or the replicas that are missing.
func (t *stopper) keepStopped(ctx context.Context, w *workload, containers []container.Container) error {
	switch {
	case w == nil || w.Stopped || w.Finished || w.Kind == kindPod:
		return nil
	case w.Kind == kindJob && (w.Retries || slices.ContainsFunc(containers, isAwaited)):
		err := t.suspend(ctx, w)
		if apierrors.IsForbidden(err) && !slices.ContainsFunc(containers, func(c container.Container) bool { return c.Pod == nil }) {
			return nil // an operator may not, and her orders hold for the next pods too
		}
		return err
	}
	labels := map[string]any{}
	for _, c := range filter(containers, func(c container.Container) bool { return c.Pod == nil && w.Kind != kindJob }) {
		labels[replica.HaltedLabel(c.Spec.Name, c.Number)] = podoptions.VerbStop
	}
	if len(labels) == 0 || t.verb == podoptions.VerbKill {
		return nil
	}
	return t.patch(ctx, w.key(), labels, "metadata", "labels")
}

// isIdle tells whether nothing of the workload runs, nor will.
func (w *workload) isIdle() bool {
	whole := w.Kind != kindJob && len(w.Current) >= int(w.View.Wanted) // its controller makes no more pods
	return (w.Stopped || w.Finished || whole) && w.View.Observed && !w.isActive()
}

func (w *workload) isActive() bool {
	return slices.ContainsFunc(w.Pods, func(pod *v1.Pod) bool {
		return !hasEnded(pod) && endedContainers(pod) < len(pod.Spec.Containers)
	})
}

// endedContainers counts those of a pod that stay ended. One that is paused has its files open.
func endedContainers(pod *v1.Pod) int {
	return len(filter(pod.Spec.Containers, func(c v1.Container) bool { return podoptions.StateOf(pod, c.Name).Final }))
}

func (p *Project) announce(all []*workload, status string) {
	for _, w := range all {
		for _, c := range filter(w.Containers(), func(c container.Container) bool { return !c.Outgoing }) {
			p.progress("Container", c.Name, status)
		}
	}
}

// suspend has a Job make no more pods. Its controller deletes those that have not ended, whose layers are kept.
func (p *Project) suspend(ctx context.Context, w *workload) error {
	patch := map[string]any{"spec": map[string]any{"suspend": true}}
	if layers := rerun.Layers(w.Pods); layers != "" {
		patch["metadata"] = map[string]any{"annotations": map[string]any{keptlayers.Annotation: layers}}
	}
	return p.patch(ctx, w.key(), patch)
}

// stopSwitch is the field by which a workload makes no pods, and its value. That is the state of a service which was
// created and not started, or stopped by an earlier version.
func stopSwitch(w *workload) (value any, path []string) {
	switch w.Kind {
	case kindJob:
		return true, []string{"spec", "suspend"}
	case kindDaemonSet:
		return "true", templatePath("spec", "nodeSelector", replica.StoppedSelector)
	}
	return int64(0), []string{"spec", "replicas"}
}

// setStopTimeout gives the pods of a workload so many seconds to stop when its controller replaces them.
func (p *Project) setStopTimeout(ctx context.Context, w *workload, seconds int64) error {
	return each(w.Pods, func(_ int, pod *v1.Pod) error {
		err := p.patch(ctx, key{kindPod, pod.Name}, fmt.Sprint(seconds), "metadata", "annotations", podoptions.StopTimeoutAnnotation)
		if apierrors.IsNotFound(err) {
			return nil
		}
		return err
	})
}
