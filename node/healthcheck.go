package node

import (
	"encoding/json"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/probe"
	"github.com/rundigitalplatform/rookery/runtime"
)

// labelCheck of a container has its health check as JSON, so that the next daemon need not ask for the image.
const labelCheck = "io.rookery.healthcheck"

// labelHealthcheck notes on a container that is about to be created how it is checked, if it is.
func labelHealthcheck(created *runtime.ContainerSpec, own *podoptions.Healthcheck, image runtime.Image) {
	created.Labels[labelCheck] = "" // or it would be the image's
	if check := probe.CheckOf(own, image); check != nil {
		text, _ := json.Marshal(check) // strings and numbers always encode
		created.Labels[labelCheck] = string(text)
	}
}

// hasHealthcheck reports whether a container is checked. Without the option, the label is the image's.
func hasHealthcheck(m *plan.Memory, actual *runtime.Container) bool {
	return actual.Labels[labelCheck] != "" && m.Options.Healthcheck != nil
}

// healthcheck returns the health check of a running container, or nil.
func (s *podState) healthcheck(name string, actual *runtime.Container, exec probe.Exec) *probe.Checked {
	m := s.memory[name]
	if !hasHealthcheck(m, actual) {
		return nil
	}
	ranBefore := m.Attempt > 0 || m.Resuming || !m.Resumed.IsZero()
	c := &probe.Checked{Exec: exec, Before: s.healthBefore(name, actual.ID), Eager: ranBefore}
	if err := json.Unmarshal([]byte(actual.Labels[labelCheck]), &c.Check); err != nil {
		s.warn("read health check: the container is not checked", "container", name, "err", err)
		return nil
	}
	return c
}

// adoptedStatus returns the API's status of an attempt that an earlier daemon has started, or nil.
func (s *podState) adoptedStatus(name, id string) *v1.ContainerStatus {
	old := containerStatus(&s.pod.Status, name)
	if old == nil || old.ContainerID != "podman://"+id || s.attempts.of(id).ours {
		return nil
	}
	return old
}

// healthBefore returns the health of a checked container before this daemon has checked it.
func (s *podState) healthBefore(name, id string) probe.Health {
	if s.adoptedStatus(name, id) != nil {
		for _, c := range s.pod.Status.Conditions {
			if c.Type == podoptions.StateCondition(name) && c.Reason != podoptions.Exited {
				return probe.Health{State: c.Reason, Output: c.Message}
			}
		}
	}
	return probe.Health{State: podoptions.Starting}
}

// healthOf returns the health of a running container.
func (s *podState) healthOf(name string, actual *runtime.Container) probe.Health {
	if err := s.memory[name].PostStart.Err(); err != nil {
		return probe.Health{State: podoptions.Unhealthy, Output: "its postStart " + err.Error()}
	}
	if set := s.probes.of(name, actual.ID); set != nil {
		return set.Verdict().Health
	}
	if hasHealthcheck(s.memory[name], actual) {
		return s.healthBefore(name, actual.ID)
	}
	return probe.Health{}
}
