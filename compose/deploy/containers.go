package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/compose"
	"github.com/rundigitalplatform/rookery/internal/objects/containernames"
	"github.com/rundigitalplatform/rookery/internal/objects/health"
	"github.com/rundigitalplatform/rookery/internal/objects/keptlayers"
	"github.com/rundigitalplatform/rookery/podoptions"
	"github.com/rundigitalplatform/rookery/published"
)

// The states of a [Container], in Docker's words.
const (
	Created    = "created"
	Running    = "running"
	Restarting = "restarting"
	Exited     = "exited"
	Removing   = "removing" // its pod terminates
)

// Container is one replica of a service.
type Container struct {
	// Name is PROJECT-SERVICE-INDEX, or the service's container_name. Index counts from 1, by the age of the pods.
	Name, Service string
	Index         int
	// Pod is "" while the service is stopped, or its pod is not made yet. Container is its name in the pod.
	Pod, Container, Peer string
	// ID is the runtime's, and changes with each start.
	ID             string
	Image, ImageID string
	Command        []string
	Created        time.Time
	// State is one of the constants. Health, ExitCode and Since are as in [podoptions.State].
	State, Health string
	ExitCode      int
	Since         time.Time
	// Reason is why it has not started, if that is known.
	Reason string
	// Ports are filled in by [Project.Containers] only.
	Ports  []Port
	OneOff bool
	// Fenced: its peer has no lease, and has paused it.
	Fenced bool
	// Unreachable: it was running when its peer last reported. Docker has no state for that, so it is [Created].
	Unreachable bool

	pod *v1.Pod
	// kept is the pod that it had before `stop`, once that is gone.
	kept keptlayers.Pod
	// neverRan: it was stopped before its first start. Nothing waits for it, but people are told that it is [Created].
	neverRan bool
	// final: it has exited for good. output is that of the check that made it unhealthy.
	final  bool
	output string
}

// Port is a published port, or a range of them, and the first port of the container that it leads to.
type Port struct {
	published.Port
	Target int
}

// containers are those of all pods, and those that the workload lacks.
func (w *workload) containers() (all []Container) {
	count := max(len(w.pods), int(w.view.Wanted))
	if w.stopped {
		count = max(count, int(w.Replicas), 1)
	}
	for _, m := range w.Services {
		for i := range count {
			all = append(all, w.container(m, i))
		}
	}
	return all
}

// currentContainers are those of the pods that have the workload's present template.
func (w *workload) currentContainers() []Container {
	return filter(w.containers(), func(c Container) bool { return slices.Contains(w.current, c.pod) })
}

func (w *workload) container(m member, i int) Container {
	c := Container{
		Name: containernames.Name(w.project, m.Service, m.ContainerName, i+1), Service: m.Service, Index: i + 1,
		Container: m.Container, Created: w.CreationTimestamp.Time, State: Created, OneOff: w.kind == kindPod,
	}
	spec := &w.template.Spec
	switch {
	case i < len(w.pods):
		spec = &w.pods[i].Spec
		c.readPod(w.pods[i])
	case w.stopped || w.finished:
		c.State, c.Since, c.kept = Exited, w.completed, w.keptPod(i-len(w.pods))
		c.neverRan = !w.finished && w.keepsLayers() && w.Annotations[keptlayers.Annotation] == ""
	}
	for _, each := range spec.Containers {
		if each.Name == m.Container {
			c.Image, _, _ = strings.Cut(each.Image, "@")
			c.Command = slices.Concat(each.Command, each.Args)
		}
	}
	return c
}

func (c *Container) readPod(pod *v1.Pod) {
	state := podoptions.StateOf(pod, c.Container)
	c.pod, c.Pod, c.Peer, c.Created = pod, pod.Name, pod.Spec.NodeName, pod.CreationTimestamp.Time
	c.State, c.Health, c.ExitCode, c.Since = state.Status, state.Health, state.ExitCode, state.Since
	c.final, c.output = state.Final, state.Output
	status := statusOf(pod, c.Container)
	_, c.ID, _ = strings.Cut(status.ContainerID, "://")
	c.ImageID, c.Fenced = status.ImageID, health.Reason(pod.Status.Reason) == health.Fenced
	if c.State == Running && health.Silenced(pod) {
		c.State, c.Health, c.Unreachable = Created, "", true
	}
	if c.State == Created {
		c.Reason = obstacleOf(pod, c.Container).text
	}
	if pod.DeletionTimestamp != nil && c.State != Exited {
		c.State = Removing
	}
}

func statusOf(pod *v1.Pod, container string) v1.ContainerStatus {
	for _, status := range pod.Status.ContainerStatuses {
		if status.Name == container {
			return status
		}
	}
	return v1.ContainerStatus{}
}

func (s *snapshot) containers(services []string) (all []Container) {
	for _, w := range slices.Concat(s.workloads, s.oneOffs) {
		all = append(all, w.containers()...)
	}
	slices.SortStableFunc(all, func(a, b Container) int { return cmp.Or(cmp.Compare(a.Service, b.Service), a.Index-b.Index) })
	return filter(all, func(c Container) bool { return len(services) == 0 || slices.Contains(services, c.Service) })
}

// Containers lists those of these services, or of all, in every state, by service and index.
func (p *Project) Containers(ctx context.Context, services []string) ([]Container, error) {
	s, err := p.snapshot(ctx, kindService)
	if err != nil {
		return nil, err
	}
	ports := map[string][]Port{} // by the workload's name
	for _, o := range filter(s.objects.of(kindService), p.made) {
		of, err := portsOf(o)
		if err != nil {
			return nil, err
		}
		ports[workloadOf(o)] = append(ports[workloadOf(o)], of...)
	}
	all := s.containers(services)
	for i, c := range all {
		if c.neverRan {
			all[i].State = Created
		}
		if c.State != Running {
			continue
		}
		if c.OneOff {
			all[i].Ports = ports[c.Pod]
		} else if w := s.running(c.Service); w.Services[0].Service == c.Service { // it owns the pod's network
			all[i].Ports = ports[w.Name]
		}
	}
	return all, nil
}

// workloadOf is the name of the workload that an object belongs to; "" if it is the whole project's.
func workloadOf(o *object) string { return o.GetLabels()[compose.ServiceLabel] }

func portsOf(o *object) (ports []Port, _ error) {
	service, err := typed[v1.Service](o)
	if err != nil {
		return nil, err
	}
	all, err := published.Of(service)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", keyOf(o), err)
	}
	for i, port := range all {
		ports = append(ports, Port{Port: port, Target: cmp.Or(service.Spec.Ports[i].TargetPort.IntValue(), int(port.First))})
	}
	return ports, nil
}

// ErrNotRunning is about a service that has no container which runs.
var ErrNotRunning = errors.New("is not running")

// Container finds one replica of a service that runs; with index 0, the first that does.
func (p *Project) Container(ctx context.Context, service string, index int) (Container, error) {
	all, err := p.Containers(ctx, []string{service})
	if err != nil {
		return Container{}, err
	}
	all = filter(all, func(c Container) bool { return !c.OneOff && (index == 0 || c.Index == index) })
	if i := slices.IndexFunc(all, func(c Container) bool { return c.State == Running }); i >= 0 {
		return all[i], nil
	}
	state := ""
	if len(all) > 0 {
		state = fmt.Sprintf(" (container %s is %s)", all[0].Name, all[0].State)
	} else if index != 0 {
		return Container{}, fmt.Errorf("service %q has no container #%d: `rookery compose ps` lists them", service, index)
	}
	return Container{}, fmt.Errorf("service %q %w%s: `rookery compose up -d %[1]s` starts it", service, ErrNotRunning, state)
}
