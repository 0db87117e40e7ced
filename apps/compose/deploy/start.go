package deploy

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/api/replica/keptlayers"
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
	services := s.withDependencies(chosen)
	for _, service := range scope.Enabled {
		if len(scope.Named) == 0 && s.running(service) == nil {
			p.warn(servicePath(service), "has no container to start: `rookery compose up -d %s` makes one", service)
		}
	}
	workloads := inOrder(s.selected(services))
	homes, err := p.beforeStarting(ctx, s, workloads)
	if err != nil {
		return err
	}
	var started []key
	for _, w := range workloads {
		if !w.isActive() && (w.Stopped || w.Finished) {
			if err := p.pinToHome(ctx, w, homes); err != nil {
				return err
			}
		}
		if err := p.start(ctx, w, services, true); err != nil {
			return err
		}
		started = append(started, w.key())
	}
	t := p.starter(s, started, wait)
	t.services = services
	return t.run(ctx)
}

// WouldStart returns the services that are stopped or have ended, and that [Project.Start] or [Project.Restart] would
// start for a scope. For any other verb it returns none.
func (p *Project) WouldStart(ctx context.Context, scope Scope, verb podoptions.Verb) (names []string, _ error) {
	s, chosen, err := p.existing(ctx, scope)
	if err != nil {
		return nil, err
	}
	var services []string
	switch verb {
	case podoptions.VerbStart:
		services = s.withDependencies(chosen)
	case podoptions.VerbRestart:
		services = servicesOf(s.withRestarted(chosen))
	}
	for _, w := range inOrder(s.workloads) {
		if (w.Stopped || w.Kind == kindJob) && w.runsAny(services) { // its new pod has all its services
			services = append(services, w.serviceNames()...)
		}
		names = append(names, w.resting(services)...)
	}
	return names, nil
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
	if !slices.ContainsFunc(idle, func(w *workload) bool { return w.Stopped || w.Finished }) {
		return nil, nil
	}
	return p.rememberHomes(ctx, s)
}

// start has those containers of these services run that do not, and does not wait. With inOrder, the cluster has each
// wait for its dependencies.
func (p *Project) start(ctx context.Context, w *workload, services []string, inOrder bool) error {
	switch {
	case w.Stopped, w.Kind == kindJob && (w.Finished || len(w.Pods) > 0 && !w.isActive()): // its status may lag
		return p.orderAnew(ctx, w, podoptions.VerbStart, nil)
	case w.Kind == kindJob && w.blockedOnPeer(): // the cause may be mended
		return p.orderAnew(ctx, w, podoptions.VerbRestart, nil)
	case w.Kind == kindJob:
		return nil
	}
	all := filter(w.CurrentContainers(), func(c container.Container) bool { return slices.Contains(services, c.Service) })
	if err := p.release(ctx, w, services, all); err != nil {
		return err
	}
	waits := func(c container.Container) bool {
		return c.Final || c.Order.Halts() || hookFailure(c) != nil || blockedOnPeer(c)
	}
	return p.orders(podoptions.VerbStart, dockerwire.OrderRequest{AfterDependencies: inOrder}).give(ctx, filter(all, waits), "Starting")
}

// release lets the next pods of a workload run these services, although a user has stopped them. An order does that for
// the containers that get one.
func (p *Project) release(ctx context.Context, w *workload, services []string, ordered []container.Container) error {
	labels := map[string]any{}
	for label, number := range replica.Halted(w) {
		for _, m := range w.Services {
			has := func(c container.Container) bool {
				return c.Service == m.Service && c.Number == number && c.Order.Halts()
			}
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
