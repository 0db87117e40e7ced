package podoptions

import (
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
)

// statePrefix and a container's name are the type of a pod condition.
const statePrefix = "state.rookery.io/"

// The reasons of a container's [StateCondition]. It is true with Healthy alone.
const (
	Starting  = "Starting"
	Healthy   = "Healthy"
	Unhealthy = "Unhealthy" // the message has the output of the check
	Exited    = "Exited"    // by itself, and its restart policy leaves it so
)

// StateCondition is the type of the pod condition that tells of a container what its status cannot. There is one only
// while the container runs with a health check, or stays ended.
func StateCondition(container string) v1.PodConditionType {
	return v1.PodConditionType(statePrefix + container)
}

// IsStateCondition tells whether a condition is the [StateCondition] or the [ReportCondition] of any container.
func IsStateCondition(c v1.PodCondition) bool {
	return strings.HasPrefix(string(c.Type), statePrefix) || strings.HasPrefix(string(c.Type), reportPrefix)
}

// State is a container's, in the words of `docker ps`.
type State struct {
	// Status is created (it has not run yet), running, paused, restarting or exited.
	Status string
	// Health is starting, healthy or unhealthy while it runs with a health check, else empty. Output is of the check
	// that made it unhealthy.
	Health, Output string
	// ExitCode is of its last end, unless it runs.
	ExitCode int
	// Since is when it started if it runs, else when it ended; zero: it did neither.
	Since time.Time
	// Final says that it does not run, and will not start in this pod unless a user orders that.
	Final bool
	// Stays says that this is by its option [Restart] or by an [Order], in a pod that goes on.
	Stays bool
	// Stopped says that it is by an order.
	Stopped bool
	// Pending is the verb of an order that its peer has not carried out yet; empty: there is none.
	Pending Verb
}

// StateOf is the state of a pod's container, as its peer has last reported it.
func StateOf(pod *v1.Pod, container string) State {
	state, order := reported(pod, container), OrderOf(pod, container)
	if order.ID == "" {
		return state
	}
	report := ReportOf(pod, container)
	if report.Order != order.ID {
		state.Pending = order.Verb
	}
	switch {
	case state.Status == "running" || pod.Status.Phase == v1.PodSucceeded || pod.Status.Phase == v1.PodFailed:
	case state.Pending.Starts(), state.Pending == "" && order.Verb.Halts():
		state.Stopped = order.Verb.Halts()
		state.Final, state.Stays = state.Stopped, state.Stopped
		if state.Status == "restarting" {
			state.Status = "exited"
		}
	}
	if report.Paused {
		state.Status = "paused"
	}
	return state
}

// reported is the state of a container without regard to its order.
func reported(pod *v1.Pod, container string) State {
	i := slices.IndexFunc(pod.Status.ContainerStatuses, func(s v1.ContainerStatus) bool { return s.Name == container })
	if i < 0 {
		return State{Status: "created"}
	}
	var told v1.PodCondition
	for _, c := range pod.Status.Conditions {
		if c.Type == StateCondition(container) {
			told = c
		}
	}
	switch s := pod.Status.ContainerStatuses[i]; {
	case s.State.Running != nil:
		state := State{Status: "running", Since: s.State.Running.StartedAt.Time}
		if told.Reason != Exited {
			state.Health, state.Output = strings.ToLower(told.Reason), told.Message
		}
		return state
	case s.State.Terminated != nil:
		state := ended("exited", s.State.Terminated)
		state.Stays = told.Reason == Exited
		state.Final = state.Stays || pod.Status.Phase == v1.PodSucceeded || pod.Status.Phase == v1.PodFailed
		return state
	case s.LastTerminationState.Terminated != nil:
		return ended("restarting", s.LastTerminationState.Terminated)
	}
	return State{Status: "created"}
}

func ended(status string, end *v1.ContainerStateTerminated) State {
	return State{Status: status, ExitCode: int(end.ExitCode), Since: end.FinishedAt.Time}
}

// Done tells whether all containers of a pod have exited with 0 and stay so, or were stopped by a user. Such a pod is
// not Ready, and lacks nothing.
func Done(pod *v1.Pod) bool {
	return len(pod.Spec.Containers) > 0 && !slices.ContainsFunc(pod.Spec.Containers, func(c v1.Container) bool {
		state := StateOf(pod, c.Name)
		heldBack := pod.Spec.NodeName == "" && state.Pending.Halts() // no peer has to confirm that
		return !state.Stopped && !heldBack && (!state.Stays || state.ExitCode != 0)
	})
}
