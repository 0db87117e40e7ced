package container

import (
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// Progress is how far a container has come. [Container.Progress] reads it from the API; the node agent knows it first-hand.
type Progress struct {
	// Starting reports that it is about to start, so that the other fields describe an earlier run.
	Starting bool
	// Started reports that it has run, and that its start hooks have ended.
	Started bool
	// Ready reports that it passes its health check, or runs without one. Unhealthy reports that the check has failed.
	Ready, Unhealthy bool
	// Final reports that it does not run until a user starts it. Succeeded reports that its last run has ended with 0.
	Final, Succeeded bool
	// Crashing reports that it has ended and been restarted several times in a row.
	Crashing bool
}

// Outcome says whether a container meets a condition, and else why it will not do so by itself.
type Outcome int

// The outcomes.
const (
	NotYet Outcome = iota
	Met
	HasEnded
	IsUnhealthy
	KeepsCrashing
)

// Failed reports whether waiting is of no use.
func (o Outcome) Failed() bool { return o > Met }

// Meets decides whether a dependent that waits for a condition may start.
func (p Progress) Meets(condition podoptions.Condition) Outcome {
	switch {
	case p.Starting:
		return NotYet
	case condition == podoptions.WhenStarted && (p.Started || p.Final),
		condition == podoptions.WhenHealthy && p.Ready,
		condition == podoptions.WhenCompleted && p.Final && p.Succeeded:
		return Met
	case p.Final:
		return HasEnded
	case condition == podoptions.WhenHealthy && p.Unhealthy:
		return IsUnhealthy
	case p.Crashing:
		return KeepsCrashing
	}
	return NotYet
}

// Progress returns how far the container has come, as its peer has last reported.
func (c Container) Progress() Progress {
	// After a reboot, the status still shows the previous exit while the container waits for its own dependencies.
	creating := c.Status.State.Waiting != nil && c.Status.State.Waiting.Reason == "ContainerCreating"
	return Progress{
		Starting:  c.Pending && c.Order.Starts() || creating && !c.Final,
		Started:   ptr.Deref(c.Status.Started, false) || c.State == Restarting,
		Ready:     c.Status.Ready && !c.Unreachable,
		Unhealthy: c.Health == Unhealthy,
		Final:     c.Final,
		Succeeded: c.State == Exited && c.ExitCode == 0,
		Crashing:  c.State == Restarting && health.Patience{}.OfContainer(c.Pod, c.Status).Grade == health.Failed,
	}
}
