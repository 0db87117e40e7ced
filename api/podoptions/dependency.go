package podoptions

import (
	"errors"
	"slices"

	v1 "k8s.io/api/core/v1"
)

// Condition is what a dependency has to have reached.
type Condition string

// The conditions. A container without a health check is healthy when it is ready.
const (
	WhenStarted   Condition = "started"
	WhenHealthy   Condition = "healthy"
	WhenCompleted Condition = "completed" // it has exited with 0
)

// Dependency is a container that has to reach a condition before another one starts.
type Dependency struct {
	// Kind is Deployment, DaemonSet or Job, and Name that of one in the pod's namespace: the pod waits for it behind
	// [Gate]. Without them the container is of the same pod, and the node agent waits for it.
	Kind      string    `json:"kind,omitempty"`
	Name      string    `json:"name,omitempty"`
	Container string    `json:"container"`
	Condition Condition `json:"condition"`
	// Optional ends the wait also when the dependency has failed.
	Optional bool `json:"optional,omitempty"`
	// Revision has no effect but that a template changes with it, so that the dependent is replaced.
	Revision string `json:"revision,omitempty"`
}

// Gate is the scheduling gate of a pod that depends on other workloads. The leader lifts it.
const Gate = "rookery.io/depends-on"

// LiftGate is the strategic merge patch that takes [Gate] from a pod, and leaves its other gates.
const LiftGate = `{"spec":{"schedulingGates":[{"$patch":"delete","name":"` + Gate + `"}]}}`

// Gated tells whether a pod with this spec waits behind [Gate].
func Gated(spec *v1.PodSpec) bool {
	return slices.Contains(spec.SchedulingGates, v1.PodSchedulingGate{Name: Gate})
}

// Waiting says that a pod or container waits for the dependency.
func (d Dependency) Waiting() string {
	what := "container " + d.Container
	if d.Kind != "" {
		what = d.Kind + " " + d.Name
		if d.Container != d.Name {
			what = "container " + d.Container + " of " + what
		}
	}
	switch d.Condition {
	case WhenHealthy:
		return waitsFor + what + " to be healthy"
	case WhenCompleted:
		return waitsFor + what + " to complete"
	}
	return waitsFor + what + " to start"
}

const waitsFor = "waits for "

// gatedByAPI is Kubernetes' message for a gated pod, which stands until the leader has named the dependency.
const gatedByAPI = "Scheduling is blocked due to non-empty scheduling gates"

// Waits says for which dependency a pod or one of its containers waits, as its status has it; empty: for none.
func Waits(pod *v1.Pod) string {
	if Gated(&pod.Spec) {
		for _, c := range pod.Status.Conditions {
			if c.Type == v1.PodScheduled && c.Reason == v1.PodReasonSchedulingGated && c.Message != gatedByAPI {
				return c.Message
			}
		}
		return waitsFor + "its dependencies"
	}
	for _, s := range pod.Status.ContainerStatuses {
		// The node agent gives this reason a message only for a dependency.
		if w := s.State.Waiting; w != nil && w.Reason == "ContainerCreating" && w.Message != "" {
			return w.Message
		}
	}
	return ""
}

func (d Dependency) validate(pod *v1.PodSpec) error {
	switch {
	case !slices.Contains([]Condition{WhenStarted, WhenHealthy, WhenCompleted}, d.Condition):
		return errors.New("the condition must be started, healthy or completed")
	case d.Kind == "" && d.Name == "":
		if !hasContainer(pod, d.Container) {
			return errors.New("the pod has no such container: name the kind and name of the workload that has it")
		}
	case !slices.Contains([]string{"Deployment", "DaemonSet", "Job"}, d.Kind):
		return errors.New("the kind must be Deployment, DaemonSet or Job")
	case d.Name == "" || d.Container == "":
		return errors.New("must have the names of a workload and of its container")
	}
	return nil
}

// waitsForItself follows a container's dependencies within its pod.
func (o Options) waitsForItself(name string) bool {
	seen := map[string]bool{}
	for open := []string{name}; len(open) > 0; open = open[1:] {
		for _, d := range o.Container(open[0]).DependsOn {
			if d.Kind == "" && !seen[d.Container] {
				seen[d.Container], open = true, append(open, d.Container)
			}
		}
	}
	return seen[name]
}
