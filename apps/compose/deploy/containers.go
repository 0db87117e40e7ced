package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
)

func (s *snapshot) containers(services []string) (all []container.Container) {
	for _, w := range slices.Concat(s.workloads, s.oneOffs) {
		all = append(all, w.Containers()...)
	}
	slices.SortStableFunc(all, func(a, b container.Container) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), a.Number-b.Number)
	})
	return filter(all, func(c container.Container) bool { return len(services) == 0 || slices.Contains(services, c.Service) })
}

// Containers lists those of the services with these names, or of all, in every state, by service and number.
func (p *Project) Containers(ctx context.Context, names []string) ([]container.Container, error) {
	s, err := p.snapshot(ctx, kindService)
	if err != nil {
		return nil, err
	}
	ports := container.Ports{}
	services, err := allTyped[v1.Service](filter(s.objects.of(kindService), p.made))
	for _, service := range services {
		err = errors.Join(err, ports.Add(service))
	}
	if err != nil {
		return nil, err
	}
	all := s.containers(names)
	for i := range all {
		if all[i].Up() {
			all[i].Publish(ports)
		}
	}
	return all, nil
}

// workloadOf is the name of the workload that an object belongs to; "" if it is the whole project's.
func workloadOf(o *object) string { return o.GetLabels()[compose.ServiceLabel] }

// ErrNotRunning is about a service that has no container which runs.
var ErrNotRunning = errors.New("is not running")

// Container finds one replica of a service that runs; with index 0, the first that does, or else a container of `run`.
func (p *Project) Container(ctx context.Context, service string, index int) (container.Container, error) {
	all, err := p.Containers(ctx, []string{service})
	if err != nil {
		return container.Container{}, err
	}
	replicas := filter(all, func(c container.Container) bool { return !c.OneOff && (index == 0 || c.Number == index) })
	all = append(slices.Clone(replicas), filter(all, func(c container.Container) bool { return c.OneOff && index == 0 })...)
	if i := slices.IndexFunc(all, container.Container.Runs); i >= 0 {
		return all[i], nil
	}
	switch {
	case len(replicas) > 0 && replicas[0].Unreachable:
		return container.Container{}, fmt.Errorf("service %q %w on a peer that answers (container %s is on %s): see `rookery status`",
			service, ErrNotRunning, replicas[0].Name, replicas[0].Peer)
	case len(replicas) > 0 && replicas[0].State == container.Paused:
		return container.Container{}, fmt.Errorf("container %s is paused: `rookery compose unpause %s` lets it go on", replicas[0].Name, service)
	case len(replicas) > 0:
		return container.Container{}, fmt.Errorf("service %q %w (container %s is %s): `rookery compose up -d %[1]s` starts it",
			service, ErrNotRunning, replicas[0].Name, replicas[0].State)
	case index != 0:
		return container.Container{}, fmt.Errorf("service %q %w container #%d: `rookery compose ps` lists them", service, ErrNotRunning, index)
	}
	return container.Container{}, fmt.Errorf("service %q %w: `rookery compose up -d %[1]s` starts it", service, ErrNotRunning)
}

// stateOf returns the state of a container for a message.
func stateOf(c container.Container) string {
	if c.Unreachable {
		return "on an unreachable peer"
	}
	return c.State
}
