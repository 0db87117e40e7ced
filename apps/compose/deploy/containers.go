package deploy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/api/replica/containernames"
	"github.com/rundigitalplatform/rookery/api/replica/keptlayers"
)

// The states of a [Container], in Docker's words.
const (
	Created    = "created"
	Running    = "running"
	Paused     = "paused"
	Restarting = "restarting"
	Exited     = "exited"
	Removing   = "removing" // its pod terminates
)

// Container is one replica of a service.
type Container struct {
	// Name is PROJECT-SERVICE-INDEX, or the service's container_name. Index is the replica's number, from 1.
	Name, Service string
	Index         int
	// Pod is "" while it has none, as before its first start. Container is its name in the pod.
	Pod, Container, Peer string
	// ID lasts until the container is recreated.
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
	// Ports and Exposed, the TCP ports that are not published, are filled in by [Project.Containers] only.
	Ports   []Port
	Exposed []int
	OneOff  bool
	// Fenced: its peer has no lease, and has paused it.
	Fenced bool
	// Unreachable: it was running when its peer last reported. Docker has no state for that, so it is [Created].
	Unreachable bool

	pod *v1.Pod
	// run is the runtime's ID of its last run; "" before the first.
	run string
	// order is the verb of its last order, and pending says that this is not carried out yet.
	order   podoptions.Verb
	pending bool
	// outgoing: another has its number, and replaces it.
	outgoing bool
	// kept is the pod that it had before an earlier version stopped it.
	kept keptlayers.Pod
	// neverRan: it was stopped before its first start. Nothing waits for it, but people are told that it is [Created].
	neverRan bool
	// final: it does not run until a user starts it. output is that of the check that made it unhealthy.
	final  bool
	output string
}

// Port is a published port, or a range of them, and the first port of the container that it leads to.
type Port struct {
	published.Port
	Target int
}

// containers are those of all replicas, and of the ones that the workload lacks.
func (w *workload) containers() (all []Container) {
	replicas, taken := replica.Of(w.pods), map[int]bool{}
	for _, r := range replicas {
		taken[r.Number] = true
	}
	count := int(w.view.Wanted)
	if w.stopped {
		count = max(int(w.Replicas), 1)
	}
	for len(taken) < count {
		replicas = append(replicas, replica.Replica{Number: replica.Free(taken)})
		taken[replicas[len(replicas)-1].Number] = true
	}
	for _, m := range w.Services {
		for _, r := range replicas {
			all = append(all, w.container(m, r))
		}
	}
	return all
}

// currentContainers are those of the pods that have the workload's present template.
func (w *workload) currentContainers() []Container {
	return filter(w.containers(), func(c Container) bool { return slices.Contains(w.current, c.pod) })
}

// currentOf are those of one service.
func (w *workload) currentOf(service string) []Container {
	return filter(w.currentContainers(), func(c Container) bool { return c.Service == service })
}

// firstName is that of the workload's first container.
func (w *workload) firstName() string {
	return containernames.Name(w.project, w.Services[0].Service, w.Services[0].ContainerName, 1)
}

func (w *workload) container(m member, r replica.Replica) Container {
	c := Container{
		Name: containernames.Name(w.project, m.Service, m.ContainerName, r.Number), Service: m.Service, Index: r.Number,
		ID: replica.ID(w.Namespace, w.lineage+replica.Renewal(w, r.Number), r.Number, m.Container), outgoing: r.Outgoing,
		Container: m.Container, Created: w.CreationTimestamp.Time, State: Created, OneOff: w.kind == kindPod,
	}
	spec := &w.template.Spec
	switch {
	case r.Pod != nil:
		spec, c.Name, c.ID = &r.Pod.Spec, r.Name(m.Container, c.Name), r.ID(m.Container)
		c.readPod(r.Pod)
	case w.stopped || w.finished:
		c.State, c.Since, c.kept, c.final = Exited, w.completed, w.keptPod(r.Number-1-len(w.pods)), true
		c.neverRan = !w.finished && w.Annotations[keptlayers.Annotation] == ""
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
	c.run, c.order, c.pending = lastRun(status), podoptions.OrderOf(pod, c.Container).Verb, state.Pending != ""
	c.ImageID, c.Fenced = status.ImageID, health.Reason(pod.Status.Reason) == health.Fenced
	if (c.State == Running || c.State == Paused) && health.Silenced(pod) {
		c.State, c.Health, c.Unreachable = Created, "", true
	}
	if c.State == Created && !state.Stopped {
		c.Reason = startOf(pod, c.Container).Why
	}
	if pod.DeletionTimestamp != nil && c.State != Exited {
		c.State = Removing
	}
}

// lastRun is the ID of the run that a status is about. It has the next container's ID before that has started.
func lastRun(status v1.ContainerStatus) string {
	id := status.ContainerID
	if end := cmp.Or(status.State.Terminated, status.LastTerminationState.Terminated); status.State.Running == nil {
		id = ""
		if end != nil {
			id = cmp.Or(end.ContainerID, status.ContainerID)
		}
	}
	_, id, _ = strings.Cut(id, "://")
	return id
}

// runs tells whether the container has processes, may have, or is about to have them again.
func (c Container) runs() bool {
	return c.State == Running || c.State == Paused || c.State == Restarting || c.Unreachable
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
		if c.State != Running && c.State != Paused {
			continue
		}
		if c.OneOff {
			all[i].Ports = ports[c.Pod]
		} else if w := s.running(c.Service); w.Services[0].Service == c.Service { // it owns the pod's network
			all[i].Ports, all[i].Exposed = ports[w.Name], unpublished(w, c.Container, ports[w.Name])
		}
	}
	return all, nil
}

// unpublished are the ports that a container exposes, and to which none of these leads.
func unpublished(w *workload, container string, ports []Port) []int {
	var exposed map[string][]int
	if json.Unmarshal([]byte(w.Annotations[compose.ExposedAnnotation]), &exposed) != nil {
		return nil // it has none
	}
	return filter(slices.Compact(slices.Sorted(slices.Values(exposed[container]))), func(number int) bool {
		return !slices.ContainsFunc(ports, func(p Port) bool {
			return p.Protocol == v1.ProtocolTCP && number >= p.Target && number <= p.Target+int(p.Last-p.First)
		})
	})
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

// Container finds one replica of a service that runs; with index 0, the first that does, or else a container of `run`.
func (p *Project) Container(ctx context.Context, service string, index int) (Container, error) {
	all, err := p.Containers(ctx, []string{service})
	if err != nil {
		return Container{}, err
	}
	replicas := filter(all, func(c Container) bool { return !c.OneOff && (index == 0 || c.Index == index) })
	all = append(slices.Clone(replicas), filter(all, func(c Container) bool { return c.OneOff && index == 0 })...)
	if i := slices.IndexFunc(all, func(c Container) bool { return c.State == Running }); i >= 0 {
		return all[i], nil
	}
	switch {
	case len(replicas) > 0 && replicas[0].State == Paused:
		return Container{}, fmt.Errorf("container %s is paused: `rookery compose unpause %s` lets it go on", replicas[0].Name, service)
	case len(replicas) > 0:
		return Container{}, fmt.Errorf("service %q %w (container %s is %s): `rookery compose up -d %[1]s` starts it",
			service, ErrNotRunning, replicas[0].Name, replicas[0].State)
	case index != 0:
		return Container{}, fmt.Errorf("service %q %w container #%d: `rookery compose ps` lists them", service, ErrNotRunning, index)
	}
	return Container{}, fmt.Errorf("service %q %w: `rookery compose up -d %[1]s` starts it", service, ErrNotRunning)
}
