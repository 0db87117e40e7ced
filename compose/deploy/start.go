package deploy

import (
	"context"
	"fmt"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/rundigitalplatform/rookery/internal/objects/keptlayers"
	"github.com/rundigitalplatform/rookery/podoptions"
)

// Scope says which services a verb is for.
type Scope struct {
	// Named have to have containers. Without any, the verb is for those of Enabled that have; without these, for all.
	Named, Enabled []string
}

// Start starts the containers that were stopped or have ended, and those that they
// depend on. A Job that has completed runs again only if it is named.
func (p *Project) Start(ctx context.Context, scope Scope, wait Wait) error {
	s, chosen, err := p.existing(ctx, scope)
	if err != nil {
		return err
	}
	chosen = inOrder(withAll(chosen, s.workloads, (*workload).dependsOn))
	runsAgain := func(w *workload) bool {
		return w.kind == kindJob && (w.view.Failure != "" || w.finished && w.runsAny(scope.Named))
	}
	starts := func(w *workload) bool { return runsAgain(w) || !w.finished && !w.isActive() }
	if err := p.checkStart(ctx, s, namesOf(filter(chosen, starts)...)); err != nil {
		return err
	}
	homes, err := p.rememberHomes(ctx, s)
	if err != nil {
		return err
	}
	for _, w := range chosen {
		switch home := w.homeAffinity(homes); {
		case home != nil && (starts(w) || w.hasPartlyEnded()):
			err = p.startAtHome(ctx, s.objects[w.key()], w, home)
		case runsAgain(w):
			err = p.runAgain(ctx, s.objects[w.key()], w)
		case w.stopped:
			p.announce([]*workload{w}, "Starting")
			err = p.setStopped(ctx, w, false)
		case w.hasPartlyEnded():
			err = p.recreate(ctx, w)
		default:
			err = p.revive(ctx, w)
		}
		if err != nil {
			return err
		}
	}
	return p.starter(s, keysOf(chosen), wait).run(ctx)
}

// Restart replaces containers by their update strategy. Unless alone is set, it does
// so too with those that depend on them with `restart: true`. It starts what was stopped.
func (p *Project) Restart(ctx context.Context, scope Scope, alone bool, grace *int64) error {
	s, chosen, err := p.existing(ctx, scope)
	if err != nil {
		return err
	}
	chosen = inOrder(withAll(chosen, s.workloads, func(w, other *workload) bool { return !alone && other.restartsWith(w) }))
	if err := p.checkStart(ctx, s, namesOf(filter(chosen, func(w *workload) bool { return !w.isActive() })...)); err != nil {
		return err
	}
	homes, err := p.rememberHomes(ctx, s)
	if err != nil {
		return err
	}
	for _, w := range chosen {
		p.announce([]*workload{w}, "Restarting")
		switch home := w.homeAffinity(homes); {
		case home != nil:
			err = p.startAtHome(ctx, s.objects[w.key()], w, home)
		case w.kind == kindJob:
			err = p.runAgain(ctx, s.objects[w.key()], w)
		case w.stopped:
			err = p.setStopped(ctx, w, false)
		default:
			err = p.recreate(ctx, w)
		}
		if err != nil {
			return err
		}
	}
	t := p.starter(s, keysOf(chosen), Wait{Grace: grace})
	t.alone = true // as in Docker, a restart does not wait for what is not restarted
	return t.run(ctx)
}

// existing returns the workloads of a scope. It is an error if there are none.
func (p *Project) existing(ctx context.Context, scope Scope) (*snapshot, []*workload, error) {
	s, err := p.snapshot(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, service := range scope.Named {
		if s.running(service) == nil {
			return nil, nil, fmt.Errorf("service %q has no container to start: `rookery compose up -d %[1]s` makes one", service)
		}
	}
	chosen := s.selected(scope.Enabled)
	if len(scope.Named) > 0 {
		chosen = s.selected(scope.Named)
	}
	if len(chosen) == 0 {
		return nil, nil, fmt.Errorf("project %s has no container to start: `rookery compose up -d` makes them", p.Name)
	}
	p.noteCompanions(chosen, scope.Named)
	return s, chosen, nil
}

func (w *workload) restartsWith(other *workload) bool {
	return slices.ContainsFunc(w.Services, func(m member) bool {
		return slices.ContainsFunc(other.Services, func(o member) bool { return m.DependsOn[o.Service].Restart })
	})
}

// inOrder sorts workloads so that each comes after those that it depends on.
func inOrder(all []*workload) (sorted []*workload) {
	for len(all) > 0 {
		last := unneeded(all, all)
		sorted = slices.Concat(last, sorted)
		all = filter(all, func(w *workload) bool { return !slices.Contains(last, w) })
	}
	return sorted
}

func keysOf(all []*workload) (keys []key) {
	for _, w := range all {
		keys = append(keys, w.key())
	}
	return keys
}

func (w *workload) keepsLayers() bool { return w.kind == kindDeployment || w.kind == kindDaemonSet }

// keepLayers comes before a workload's pods are taken away, if the next ones are to have their writable layers.
func (p *Project) keepLayers(ctx context.Context, w *workload) error {
	pods := keptlayers.List(w.pods[:len(w.current)]) // in the order of their containers' numbers
	if pods == "" || !w.keepsLayers() {
		return nil
	}
	// A field manager of its own, because `up` takes back all fields of the one that has stopped a DaemonSet.
	return p.patchAs(ctx, patcher+"-layers", w.key(), pods, "metadata", "annotations", keptlayers.Annotation)
}

// dropLayers has the next pods of a workload begin from their images.
func (p *Project) dropLayers(ctx context.Context, w *workload) error {
	if w.Annotations[keptlayers.Annotation] == "" {
		return nil
	}
	return p.patch(ctx, w.key(), nil, "metadata", "annotations", keptlayers.Annotation)
}

// recreate has a controller replace all pods, as `rollout restart` does.
func (p *Project) recreate(ctx context.Context, w *workload) error {
	if err := p.keepLayers(ctx, w); err != nil {
		return err
	}
	return p.patch(ctx, w.key(), now(), "spec", "template", "metadata", "annotations", restartedAnnotation)
}

// now differs for two restarts within a second.
func now() string { return time.Now().UTC().Format(time.RFC3339Nano) }

// endedContainers counts those of a pod that stay ended.
func endedContainers(pod *v1.Pod) int {
	return len(filter(pod.Spec.Containers, func(c v1.Container) bool { return podoptions.StateOf(pod, c.Name).Final }))
}

// hasPartlyEnded tells whether a container stays ended beside others that run. Only a new pod starts it again.
func (w *workload) hasPartlyEnded() bool {
	return w.kind != kindJob && slices.ContainsFunc(w.current, func(pod *v1.Pod) bool {
		return endedContainers(pod) > 0 && endedContainers(pod) < len(pod.Spec.Containers)
	})
}

// revive deletes the pods whose containers all stay ended, so that their controller makes new ones.
func (p *Project) revive(ctx context.Context, w *workload) error {
	for _, pod := range w.current {
		if w.kind != kindJob && endedContainers(pod) == len(pod.Spec.Containers) {
			if err := p.keepLayers(ctx, w); err != nil {
				return err
			}
			if err := p.delete(ctx, kindPod, pod, nil); err != nil {
				return err
			}
		}
	}
	return nil
}

// runAgain replaces a Job by a copy.
func (p *Project) runAgain(ctx context.Context, job *object, w *workload) error {
	again := &object{Object: map[string]any{"spec": job.DeepCopy().Object["spec"]}}
	again.SetGroupVersionKind(job.GroupVersionKind())
	again.SetName(job.GetName())
	again.SetLabels(job.GetLabels())
	again.SetAnnotations(job.GetAnnotations())
	unstructured.RemoveNestedField(again.Object, "spec", "suspend")
	unstructured.RemoveNestedField(again.Object, "spec", "selector") // it and these labels have the old UID
	for _, label := range []string{batchv1.ControllerUidLabel, "controller-uid"} {
		unstructured.RemoveNestedField(again.Object, "spec", "template", "metadata", "labels", label)
	}
	if err := p.remove(ctx, []*workload{w}, nil); err != nil || p.client.DryRun {
		return err
	}
	if _, err := p.resource(kindJob, p.Namespace).Create(ctx, again, metav1.CreateOptions{FieldManager: patcher}); err != nil {
		return fmt.Errorf("create %s again (`rookery compose up -d` does so too): %w", w.key(), err)
	}
	return nil
}
