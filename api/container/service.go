package container

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// Service is a Compose service with the containers of all its replicas.
type Service struct {
	Name       string
	Workload   *Workload
	Containers []Container
}

// ByService returns the workload's containers, grouped by service.
func (w *Workload) ByService() (all []Service) {
	containers := w.Containers()
	for _, m := range w.Services {
		own := slices.DeleteFunc(slices.Clone(containers), func(c Container) bool { return c.Service != m.Service })
		all = append(all, Service{m.Service, w, own})
	}
	return all
}

// ServiceState summarizes the containers of a service.
type ServiceState string

// The states of a service.
const (
	ServiceRemoving      ServiceState = "removing"
	ServiceUnknown       ServiceState = "unknown"    // a container is on an unreachable peer
	ServiceRestarting    ServiceState = "restarting" // a container has ended, and waits to run again
	ServiceFailed        ServiceState = "failed"     // a container has ended with an error, and stays so
	ServiceBlocked       ServiceState = "blocked"    // a container cannot start until a person acts
	ServiceUnhealthy     ServiceState = "unhealthy"
	ServiceStopping      ServiceState = "stopping"
	ServicePaused        ServiceState = "paused"
	ServiceStopped       ServiceState = "stopped"
	ServicePartlyStopped ServiceState = "partly-stopped"
	ServiceUpdateFailed  ServiceState = "update-failed"
	ServiceUpdating      ServiceState = "updating"
	ServiceCompleted     ServiceState = "completed"
	ServiceStarting      ServiceState = "starting"
	ServiceRunning       ServiceState = "running"
)

// State returns the state of the container that needs attention most, and the reason for that state if there is one.
func (s Service) State() (_ ServiceState, reason string) {
	if s.Workload.DeletionTimestamp != nil {
		return ServiceRemoving, ""
	}
	if state, reason := s.trouble(); state != "" {
		return state, reason
	}
	switch halted := s.count(Container.Halted); {
	case len(s.Containers) == 0 && s.Workload.Kind == kindDaemonSet && !s.Workload.View.Observed:
		return ServiceStarting, ""
	case len(s.Containers) == 0 && s.Workload.Kind == kindDaemonSet:
		return ServiceBlocked, "no peer meets its constraints"
	case s.has(func(c Container) bool { return c.Order.Stops() && c.Up() }):
		return ServiceStopping, ""
	case halted == len(s.Containers) && s.has(func(c Container) bool { return c.Order == podoptions.VerbPause }):
		return ServicePaused, ""
	case halted == len(s.Containers):
		return ServiceStopped, ""
	case halted > 0:
		return ServicePartlyStopped, ""
	case s.Workload.View.Failure != "":
		return ServiceUpdateFailed, s.Workload.View.Failure
	case s.has(func(c Container) bool { return c.Outgoing }):
		return ServiceUpdating, ""
	case s.count(func(c Container) bool { return c.Final }) == len(s.Containers):
		return ServiceCompleted, ""
	}
	for _, c := range s.Containers {
		if !c.Final && (!c.Runs() || c.Health == Starting) {
			return ServiceStarting, c.Reason
		}
	}
	return ServiceRunning, ""
}

// trouble returns the gravest fault among the containers that should run, or "".
func (s Service) trouble() (worst ServiceState, reason string) {
	byGravity := []ServiceState{"", ServiceUnhealthy, ServiceBlocked, ServiceFailed, ServiceRestarting, ServiceUnknown}
	if s.Workload.View.Refused != "" {
		worst, reason = ServiceBlocked, s.Workload.View.Refused
	}
	for _, c := range s.Containers {
		if state, why := c.trouble(); slices.Index(byGravity, state) > slices.Index(byGravity, worst) {
			worst, reason = state, why
		}
	}
	return worst, reason
}

func (c Container) trouble() (_ ServiceState, reason string) {
	isJob, failed := c.Workload.Kind == kindJob, c.Final && c.ExitCode != 0
	switch {
	case c.Unreachable:
		return ServiceUnknown, c.Reason
	case c.Halted():
	case c.State == Restarting, failed && isJob && !c.Workload.Finished && c.Workload.Retries:
		return ServiceRestarting, c.lastEnd()
	case failed:
		return ServiceFailed, c.lastEnd()
	case isJob && c.Workload.View.Failure != "":
		return ServiceFailed, c.Workload.View.Failure
	case c.blocked():
		return ServiceBlocked, c.Start().Why
	case c.Health == Unhealthy:
		return ServiceUnhealthy, c.Output
	}
	return "", ""
}

// lastEnd says how the container's last run ended.
func (c Container) lastEnd() string {
	end := cmp.Or(c.Status.State.Terminated, c.Status.LastTerminationState.Terminated)
	if message := health.StartError(c.Pod, c.Spec.Name); message != "" {
		return fmt.Sprintf("%s cannot start: %s", c.Name, message)
	} else if end != nil && end.Reason == "OOMKilled" {
		return c.Name + " ran out of memory"
	}
	return fmt.Sprintf("%s exited with code %d", c.Name, c.ExitCode)
}

func (c Container) blocked() bool {
	return c.Pod != nil && !c.Up() && !c.Final && !c.Halted() && c.Start().Outlook == health.Stuck
}

// Rests reports whether a container of the service does not run until a user starts it.
func (s Service) Rests() bool {
	return s.has(func(c Container) bool { return c.Final || c.Halted() })
}

// Verbs returns those of start, stop and restart that would change the service.
func (s Service) Verbs() (verbs []podoptions.Verb) {
	if s.has(func(c Container) bool { return (c.Final || c.Halted()) && c.State != Paused || c.blocked() }) {
		verbs = append(verbs, podoptions.VerbStart)
	}
	if s.has(func(c Container) bool { return c.Active() || !c.Final && !c.Halted() }) {
		verbs = append(verbs, podoptions.VerbStop)
	}
	if s.has(Container.Active) {
		verbs = append(verbs, podoptions.VerbRestart)
	}
	return verbs
}

func (s Service) has(is func(Container) bool) bool { return slices.ContainsFunc(s.Containers, is) }

func (s Service) count(is func(Container) bool) (n int) {
	for _, c := range s.Containers {
		if is(c) {
			n++
		}
	}
	return n
}
