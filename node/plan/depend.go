package plan

import (
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/podoptions"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Awaited is the container of the same pod for which this one waits, or nil. Only its first start in a sandbox waits.
func Awaited(in Input, name string) *podoptions.Dependency {
	m := in.Memory[name]
	if len(m.Options.DependsOn) == 0 || m.Fate == Stays || Newest(in.Sandbox, name) != nil {
		return nil
	}
	for i, d := range m.Options.DependsOn {
		if d.Kind != "" || in.Memory[d.Container] == nil {
			continue
		}
		reached, failed := progress(in, d)
		// One that has run before is not kept down by a dependency that will not come back.
		if !reached && !(failed && (d.Optional || m.Attempt >= 0 || m.Resuming)) {
			return &m.Options.DependsOn[i]
		}
	}
	return nil
}

// progress tells whether a container of the pod has reached a condition, and else whether it has failed to.
func progress(in Input, d podoptions.Dependency) (reached, failed bool) {
	m, actual, health := in.Memory[d.Container], Newest(in.Sandbox, d.Container), in.Health[d.Container]
	end := Ended(in.Sandbox, d.Container, m)
	over := end != nil && !m.Restarts(in.Pod, spec.Find(in.Pod, d.Container), end)
	switch d.Condition {
	case podoptions.WhenCompleted:
		return over && end.ExitCode == 0, over
	case podoptions.WhenHealthy:
		return health.Ready, over || health.CheckFailed
	}
	return over || health.Started || actual != nil && actual.State == runtime.Exited, false
}
