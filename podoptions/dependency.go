package podoptions

import (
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
