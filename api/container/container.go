package container

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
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

// The values of [Container.Health].
const (
	Starting  = "starting"
	Healthy   = "healthy"
	Unhealthy = "unhealthy"
)

// Container is what Docker calls so: one replica of a service, or one container of a pod that belongs to no project. It
// shares memory with the objects from which it was derived.
type Container struct {
	// ID lasts until the container is recreated. Name is PROJECT-SERVICE-NUMBER, or the service's container_name. In a pod
	// of no project it is NAMESPACE_POD_CONTAINER.
	ID, Name, Namespace string
	Created             time.Time
	// Provisional reports that it has no pod, and may get another ID with its first one.
	Provisional bool

	// Workload is nil in a pod of no project, and the other fields of this group are then zero.
	Workload            *Workload
	Service, ConfigHash string
	Number              int  // of the replica, from 1
	OneOff              bool // it is of `compose run`
	Outgoing            bool // another container has its number, and replaces it

	// Pod is nil while it has none, as before its first start. Template is that pod, or what the pod will be.
	Pod      *v1.Pod
	Template *v1.PodTemplateSpec
	Spec     v1.Container
	Status   v1.ContainerStatus
	Peer     string
	// Kept is the pod whose files and log a peer keeps for a container that has no pod.
	Kept keptlayers.Pod

	State string
	// Health is empty unless it runs with a health check. Output is that of the check that made it unhealthy.
	Health, Output string
	// ExitCode is that of its last run, unless it runs.
	ExitCode int
	// Since is when it started if it runs, and else when it ended; zero: it did neither.
	Since time.Time
	// Reason says why it is [Created] or unreachable, if that is known.
	Reason string
	// Final reports that it does not run until a user starts it.
	Final bool
	// Order is the verb of its last order. Pending reports that its peer has not carried that out yet.
	Order   podoptions.Verb
	Pending bool
	// Run is the runtime's ID of its last run; "" before the first.
	Run string
	// Fenced reports that its peer has no lease, and has paused it.
	Fenced bool
	// Unreachable reports that it was up when its peer last reported, and that State is from then. It may still serve, as
	// while the peer's daemon restarts.
	Unreachable bool

	// Ports and Exposed, the TCP ports that are not published, are set by [Container.Publish].
	Ports   []Port
	Exposed []int
}

// Of returns a container of a pod, without regard to a project.
func Of(pod *v1.Pod, name string) Container {
	c := ofTemplate(&v1.PodTemplateSpec{ObjectMeta: pod.ObjectMeta, Spec: pod.Spec}, name)
	c.ID = fmt.Sprintf("%x", sha256.Sum256([]byte(string(pod.UID)+"/"+name)))
	c.Name, c.Namespace, c.Created = pod.Namespace+"_"+pod.Name+"_"+name, pod.Namespace, pod.CreationTimestamp.Time
	c.Pod, c.Peer, c.Status = pod, pod.Spec.NodeName, StatusOf(pod, name)

	state := podoptions.StateOf(pod, name)
	c.State, c.Health, c.Output, c.ExitCode, c.Since = state.Status, state.Health, state.Output, state.ExitCode, state.Since
	c.Final, c.Order, c.Pending = state.Final, podoptions.OrderOf(pod, name).Verb, state.Pending != ""
	c.Run, c.Fenced = lastRun(c.Status), health.Reason(pod.Status.Reason) == health.Fenced
	if c.Up() && health.Silenced(pod) {
		c.Health, c.Unreachable = "", true
	}
	if c.Unreachable || c.State == Created && !state.Stopped {
		c.Reason = c.Start().Why
	}
	if pod.DeletionTimestamp != nil && c.State != Exited {
		c.State, c.Health = Removing, ""
	}
	return c
}

func ofTemplate(template *v1.PodTemplateSpec, name string) Container {
	c := Container{Template: template, Spec: v1.Container{Name: name}, State: Created}
	if i := slices.IndexFunc(template.Spec.Containers, func(spec v1.Container) bool { return spec.Name == name }); i >= 0 {
		c.Spec = template.Spec.Containers[i]
	}
	return c
}

// StatusOf returns the status of the named container in a pod. It returns the zero value if no status has been reported.
func StatusOf(pod *v1.Pod, name string) v1.ContainerStatus {
	for _, status := range pod.Status.ContainerStatuses {
		if status.Name == name {
			return status
		}
	}
	return v1.ContainerStatus{}
}

// lastRun returns the ID of the run that a status is about. The status has the next run's ID before that has started.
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

// Up reports whether the container had processes when its peer last reported.
func (c Container) Up() bool { return c.State == Running || c.State == Paused }

// Runs reports whether the container runs on a peer that answers.
func (c Container) Runs() bool { return c.State == Running && !c.Unreachable }

// Active reports whether the container has processes, may have some, or is about to have them again.
func (c Container) Active() bool { return c.Up() || c.State == Restarting || c.Unreachable }

// Halted reports whether a user has stopped or paused the container, or has only created it.
func (c Container) Halted() bool {
	if c.Pod != nil {
		return c.Order.Halts()
	}
	return c.Workload.Stopped || replica.Wanted(c.Workload, c.Spec.Name, c.Number).Halts()
}

// PodName is "" while the container has no pod.
func (c Container) PodName() string {
	if c.Pod == nil {
		return ""
	}
	return c.Pod.Name
}

// Image is the name of the container's image, without a digest.
func (c Container) Image() string {
	name, _, _ := strings.Cut(c.Spec.Image, "@")
	return name
}

// Command is what the container runs, as far as that does not come from its image. Variables are not expanded.
func (c Container) Command() []string { return slices.Concat(c.Spec.Command, c.Spec.Args) }
