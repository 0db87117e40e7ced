package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

// view is what the engine said about the sandbox, with the changes that tasks have made since. It replaces the sandbox at each
// change, because snapshots and tasks share it.
type view struct {
	sandbox  *runtime.Sandbox // nil: there is none
	known    bool             // the engine has answered since the daemon began
	alone    bool             // until then, the engine is asked about this pod only
	dirty    bool             // sandbox may be out of date
	seq      int              // counts changes, to detect one that happens while the engine is asked
	late     error            // the timeout of the last question; nil: the engine answered in time
	lateWait time.Duration    // until the engine is asked again
}

func (v *view) markDirty() {
	v.dirty = true
	v.seq++
}

// running reports whether the sandbox runs.
func (v *view) running() bool { return v.sandbox != nil && v.sandbox.Running }

// containers returns those of the sandbox. The caller must not change them.
func (v *view) containers() []runtime.Container {
	if v.sandbox == nil {
		return nil
	}
	return v.sandbox.Containers
}

// edit records what a task did to the sandbox's containers. The engine is not asked: other changes arrive as events, and a
// resync finds any that were lost.
func (v *view) edit(change func([]runtime.Container) []runtime.Container) {
	if v.sandbox == nil {
		return
	}
	s := *v.sandbox
	s.Containers = change(slices.Clone(s.Containers))
	v.sandbox = &s
	v.seq++ // an inspection that is under way may be older than this
}

func (v *view) add(c runtime.Container) {
	v.edit(func(all []runtime.Container) []runtime.Container { return append(all, c) })
}

func (v *view) remove(id string) {
	v.edit(func(all []runtime.Container) []runtime.Container {
		return slices.DeleteFunc(all, func(c runtime.Container) bool { return c.ID == id })
	})
}

// started records that a container runs, unless it was seen to have ended since.
func (v *view) started(id string, at time.Time) {
	v.edit(func(all []runtime.Container) []runtime.Container {
		for i := range all {
			if c := &all[i]; c.ID == id && c.State == runtime.Created {
				c.State, c.Started = runtime.Running, at
			}
		}
		return all
	})
}

// runs reports whether the container with that ID runs in a sandbox, which may be nil.
func runs(sandbox *runtime.Sandbox, id string) bool {
	return sandbox != nil && slices.ContainsFunc(sandbox.Containers, func(c runtime.Container) bool {
		return c.ID == id && c.State == runtime.Running
	})
}

// engineEvent takes in an event of the engine. Most are about what the pod's own tasks do. These need no inspection, which
// costs the engine as much as the action.
func (s *podState) engineEvent(e runtime.Event) {
	own, dirty := false, true
	switch e.Type {
	case runtime.SandboxStarted:
		own = s.tasks[wholePod] != nil || s.view.running()
		dirty = !own
	case runtime.ContainerStarted:
		own = s.attempts.of(e.Container).ours && runs(s.view.sandbox, e.Container) || s.tasks.starting()
		dirty = !own
	case runtime.ContainerDied, runtime.ContainerRemoved, runtime.SandboxEnded:
		own = s.tasks.ending(e.Container) // the end of that task leads to a step
	}
	if dirty {
		s.view.markDirty()
	}
	if !own {
		s.requestStep()
	}
}

// listed takes in what a list of sandboxes said about this pod.
func (s *podState) listed(sandbox *runtime.Sandbox) {
	if !s.view.known {
		s.view.known, s.view.sandbox = true, sandbox
		if sandbox != nil {
			id, _ := spec.ParseSandboxName(sandbox.Name)
			s.setup.attempt = id.Attempt
		}
	} else if !sameSandbox(s.view.sandbox, sandbox) && len(s.tasks) == 0 {
		s.view.markDirty() // a list is not ordered with the events, so it is only a reason to inspect
	}
}

// lookAlone has the next step ask the engine for this pod's sandbox if that is not known yet. With again it does so for a known
// sandbox too, unless a task is under way.
func (s *podState) lookAlone(again bool) {
	s.view.alone = true
	if again && s.view.known && len(s.tasks) == 0 {
		s.view.markDirty()
	}
	if again || !s.view.known && s.view.late == nil { // a late pod wakes by itself
		s.requestStep()
	} else {
		s.requestStepIfNew()
	}
}

// noteLate records whether the engine has answered in time.
func (s *podState) noteLate(err error) {
	if s.view.late = nil; !errors.Is(err, context.DeadlineExceeded) {
		s.view.lateWait = 0
		return
	}
	s.view.late, s.view.lateWait = err, min(max(2*s.view.lateWait, retryEngine), askAgain)
	s.afterPublish(s.a.forgetLate) // it is this pod that holds up the list of all
}

func sameSandbox(a, b *runtime.Sandbox) bool {
	if a == nil || b == nil {
		return a == b
	}
	if a.ID != b.ID || a.Running != b.Running || len(a.Containers) != len(b.Containers) {
		return false
	}
	states := map[string]runtime.State{}
	for _, c := range a.Containers {
		states[c.ID] = c.State
	}
	for _, c := range b.Containers {
		if states[c.ID] != c.State {
			return false
		}
	}
	return true
}
