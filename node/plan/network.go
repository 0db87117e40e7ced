package plan

import (
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/runtime"
)

// renewNetwork replaces the sandbox of a lone container that starts again after a crash, if it can have changed its
// network. Under Docker it finds a new one, and a VPN's start fails on the routes and devices of its last run. It reports
// whether there is nothing else to do.
func (s *step) renewNetwork() bool {
	if len(s.Pod.Spec.Containers) != 1 || !podoptions.HasOwnAddress(s.Pod) || !changesNetwork(&s.Pod.Spec.Containers[0]) {
		return false
	}
	name := s.Pod.Spec.Containers[0].Name
	m, actual := s.Memory[name], Newest(s.Sandbox, name)
	if m.Fate != Again || m.Halted() || s.busy(name) || actual == nil || actual.State != runtime.Exited || !s.Sandbox.Running ||
		s.Now.Before(m.Due(s.ended(name), s.Now)) { // its logs stay at hand during the backoff
		return false
	}
	if !s.stopContainers(func(name string) string { return "Stopping container " + name }) {
		s.whole(Action{Kind: RemoveSandbox, Order: podoptions.VerbRestart})
	}
	return true
}

func changesNetwork(c *v1.Container) bool {
	security := c.SecurityContext
	return security != nil && (security.Privileged != nil && *security.Privileged || security.Capabilities != nil &&
		slices.ContainsFunc(security.Capabilities.Add, func(name v1.Capability) bool { return name == "NET_ADMIN" || name == "ALL" }))
}
