package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/rundigitalplatform/rookery/compose"
	"github.com/rundigitalplatform/rookery/internal/objects/keptlayers"
	"github.com/rundigitalplatform/rookery/internal/objects/replica"
	"github.com/rundigitalplatform/rookery/internal/wire/orderwire"
	"github.com/rundigitalplatform/rookery/podoptions"
)

// Scope says which services a verb is for.
type Scope struct {
	// Named have to have containers. Without any, the verb is for those of Enabled that have; without these, for all.
	Named, Enabled []string
}

// Start starts the containers that were stopped or have ended, each after those that it depends on, and these too.
func (p *Project) Start(ctx context.Context, scope Scope, wait Wait) error {
	s, chosen, err := p.existing(ctx, scope)
	if err != nil {
		return err
	}
	services := servicesOf(chosen)
	for _, u := range chosen {
		services = slices.AppendSeq(services, maps.Keys(s.needs(u)))
	}
	workloads := inOrder(s.selected(services))
	homes, err := p.beforeStarting(ctx, s, workloads)
	if err != nil {
		return err
	}
	var started []key
	for _, w := range workloads {
		if home := w.homeAffinity(homes); home != nil && !w.isActive() && (w.stopped || w.finished) {
			err = p.startAtHome(ctx, s.objects[w.key()], w, home)
		} else {
			err = p.start(ctx, s, w, services, true)
		}
		if err == nil {
			started = append(started, w.key())
		} else if !p.goesOnWithout(w, scope, err) {
			return err
		}
	}
	t := p.starter(s, started, wait)
	t.services = services
	return t.run(ctx)
}

// goesOnWithout tells whether a verb leaves out a workload that it has failed to give new pods, and then warns. An
// operator may only order containers, and must still be able to start what she has stopped.
func (p *Project) goesOnWithout(w *workload, scope Scope, failure error) bool {
	named := slices.ContainsFunc(w.serviceNames(), func(service string) bool { return slices.Contains(scope.Named, service) })
	if !apierrors.IsForbidden(failure) || named || w.kind != kindJob && !w.stopped {
		return false
	}
	p.warn(servicePath(w.Name), "it is not started, because it needs a new container: that takes the role edit")
	return true
}

// existing returns the units of a scope. It is an error if the project has none, or a named service.
func (p *Project) existing(ctx context.Context, scope Scope) (*snapshot, []unit, error) {
	s, err := p.snapshot(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, service := range scope.Named {
		if s.running(service) == nil {
			return nil, nil, fmt.Errorf("service %q has no container to start: `rookery compose up -d %[1]s` makes one", service)
		}
	}
	if len(s.workloads) == 0 {
		return nil, nil, fmt.Errorf("project %s has no container to start: `rookery compose up -d` makes them", p.Name)
	}
	if len(scope.Named) > 0 {
		return s, s.units(scope.Named, false), nil
	}
	return s, s.units(scope.Enabled, false), nil
}

// beforeStarting checks the names of the workloads that do not run, and returns the project's homes if one of them gets
// new pods.
func (p *Project) beforeStarting(ctx context.Context, s *snapshot, all []*workload) (compose.Homes, error) {
	idle := filter(all, func(w *workload) bool { return !w.isActive() })
	if err := p.checkStart(ctx, s, namesOf(idle...)); err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(idle, func(w *workload) bool { return w.stopped || w.finished }) {
		return nil, nil
	}
	return p.rememberHomes(ctx, s)
}

// start has those containers of these services run that do not, and does not wait. With inOrder, the cluster has each
// wait for its dependencies.
func (p *Project) start(ctx context.Context, s *snapshot, w *workload, services []string, inOrder bool) error {
	switch {
	case w.kind == kindJob && (w.finished || len(w.pods) > 0 && (w.stopped || !w.isActive())): // its status may lag
		return p.runAgain(ctx, s.objects[w.key()], w)
	case w.stopped:
		p.announce([]*workload{w}, "Starting")
		if err := p.release(ctx, w, services, nil); err != nil {
			return err
		}
		return p.setStopped(ctx, w, false)
	case w.kind == kindJob:
		return nil
	}
	all := filter(w.currentContainers(), func(c Container) bool { return slices.Contains(services, c.Service) })
	if err := p.release(ctx, w, services, all); err != nil {
		return err
	}
	waits := func(c Container) bool { return c.final || c.order.Halts() || c.hookFailure() != nil }
	return p.orders(podoptions.VerbStart, orderwire.Request{AfterDependencies: inOrder}).give(ctx, filter(all, waits), "Starting")
}

// release lets the next pods of a workload run these services, although a user has stopped them. An order does that for
// the containers that get one.
func (p *Project) release(ctx context.Context, w *workload, services []string, ordered []Container) error {
	labels := map[string]any{}
	for label, number := range replica.Halted(w) {
		for _, m := range w.Services {
			has := func(c Container) bool { return c.Service == m.Service && c.Index == number && c.order.Halts() }
			if label == replica.HaltedLabel(m.Container, number) && slices.Contains(services, m.Service) && !slices.ContainsFunc(ordered, has) {
				labels[label] = nil
			}
		}
	}
	if len(labels) == 0 {
		return nil
	}
	return p.patch(ctx, w.key(), labels, "metadata", "labels")
}

// dropLayers has the next pods of a workload begin from their images, if an earlier version has stopped it.
func (p *Project) dropLayers(ctx context.Context, w *workload) error {
	if w.Annotations[keptlayers.Annotation] == "" {
		return nil
	}
	return p.patch(ctx, w.key(), nil, "metadata", "annotations", keptlayers.Annotation)
}

// now differs for two restarts within a second.
func now() string { return time.Now().UTC().Format(time.RFC3339Nano) }

// runAgain replaces a Job by a copy, whose containers have the same IDs.
func (p *Project) runAgain(ctx context.Context, job *object, w *workload) error {
	again := &object{Object: map[string]any{"spec": job.DeepCopy().Object["spec"]}}
	again.SetGroupVersionKind(job.GroupVersionKind())
	again.SetName(job.GetName())
	labels := job.GetLabels()
	for label := range replica.Halted(job) {
		delete(labels, label)
	}
	again.SetLabels(labels)
	again.SetAnnotations(job.GetAnnotations())
	unstructured.RemoveNestedField(again.Object, "spec", "suspend")
	unstructured.RemoveNestedField(again.Object, "spec", "selector") // it and these labels have the old UID
	for _, label := range []string{batchv1.ControllerUidLabel, "controller-uid"} {
		unstructured.RemoveNestedField(again.Object, "spec", "template", "metadata", "labels", label)
	}
	if err := inheritLineage(again, w); err != nil {
		return err
	}
	p.announce([]*workload{w}, "Starting")
	if err := p.discard(ctx, []*workload{w}); err != nil || p.client.DryRun {
		return err
	}
	if _, err := p.resource(kindJob, p.Namespace).Create(ctx, again, metav1.CreateOptions{FieldManager: patcher}); err != nil {
		return fmt.Errorf("create %s again (`rookery compose up -d` does so too): %w", w.key(), err)
	}
	return nil
}

// inheritLineage gives the containers of a new Job the IDs of those that it runs again.
func inheritLineage(job *object, before *workload) error {
	return unstructured.SetNestedField(job.Object, before.lineage, templatePath("metadata", "annotations", replica.LineageAnnotation)...)
}
