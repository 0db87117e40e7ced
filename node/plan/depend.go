package plan

import (
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Awaited is the container of the same pod for which this one waits, or nil. Only its first start in a sandbox waits,
// or a start that a user has ordered, if that says so.
func Awaited(in Input, name string) *podoptions.Dependency {
	m := in.Memory[name]
	if m.AwaitsDependencies() {
		return unmet(in, m.Options.DependsOn, false)
	}
	if len(m.Options.DependsOn) == 0 || m.Fate == Stays || m.OwesStart() || Newest(in.Sandbox, name) != nil {
		return nil
	}
	return unmet(in, m.Options.DependsOn, m.Attempt >= 0 || m.Resuming)
}

// Waits says for which dependency a container waits, in its own pod or in another; empty: for none.
func Waits(in Input, name string) string {
	if in.Orphaned && in.Memory[name].Fate != Stays {
		return WaitsForNetwork
	}
	if m := in.Memory[name]; in.Held != "" && len(m.Options.DependsOn) > 0 && m.Fate != Stays {
		return in.Held
	}
	if d := Awaited(in, name); d != nil {
		return d.Waiting()
	}
	return ""
}

// unmet is the first of some dependencies that has to be waited for, or nil. A container that ran before is not kept
// down by one that will not come back. In place of one that has ended for good, it waits for what that depends on.
func unmet(in Input, all []podoptions.Dependency, ranBefore bool) *podoptions.Dependency {
	for i, d := range all {
		m := in.Memory[d.Container]
		if d.Kind != "" || m == nil || m.Halted() {
			continue
		}
		outcome := progress(in, d.Container).Meets(d.Condition)
		if outcome != container.Met && !(outcome.Failed() && (d.Optional || ranBefore)) {
			return &all[i]
		}
		if ranBefore && m.Fate == Stays {
			if behind := unmet(in, m.Options.DependsOn, true); behind != nil { // valid options have no cycle
				return behind
			}
		}
	}
	return nil
}

// progress returns how far a container of the pod has come.
func progress(in Input, name string) container.Progress {
	m, actual, health := in.Memory[name], Newest(in.Sandbox, name), in.Health[name]
	end := Ended(in.Sandbox, name, m)
	return container.Progress{
		Starting:  m.OwesStart(),
		Started:   health.Started || actual != nil && actual.State == runtime.Exited,
		Ready:     health.Ready,
		Unhealthy: health.CheckFailed,
		Final:     end != nil && !m.Restarts(in.Pod, spec.Find(in.Pod, name), end),
		Succeeded: end != nil && end.ExitCode == 0,
	}
}
