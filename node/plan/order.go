package plan

import (
	"fmt"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Ordering is what is remembered of a container's [podoptions.Order].
type Ordering struct {
	// Order is the last one that was taken up, when OrderedAt was the newest attempt. Obeyed: it is carried out.
	Order     podoptions.Order `json:"order,omitzero"`
	OrderedAt int              `json:"orderedAt,omitempty"`
	Obeyed    bool             `json:"obeyed,omitempty"`
	// Signalled is when a user last sent the newest attempt a signal.
	Signalled time.Time `json:"-"`
	// PostStart and PreStop are those of the container's [podoptions.Report].
	PostStart podoptions.HookResult `json:"postStart,omitzero"`
	PreStop   podoptions.HookResult `json:"preStop,omitzero"`
}

// bySignal is how long after a user's signal the end of a container counts as that user's wish.
const bySignal = 10 * time.Second

// Take takes up the container's order, if it is a new one.
func (m *Memory) Take(order podoptions.Order) {
	if order.ID == m.Order.ID {
		return
	}
	m.Order, m.OrderedAt, m.Obeyed, m.PreStop = order, m.Attempt, false, podoptions.HookResult{}
	if order.Verb.Starts() {
		m.Signalled = time.Time{}
		m.TryAtOnce()
	}
}

// TryAtOnce ends the pause after a crash or a failed try, and forgets why that has failed.
func (m *Memory) TryAtOnce() { m.Backoff, m.Retry, m.Waiting = 0, time.Time{}, nil }

// Halted tells whether an order keeps the container from running.
func (m *Memory) Halted() bool { return m.Order.Verb.Halts() }

// OwesStart tells whether the container has been ordered to run, and has not yet.
func (m *Memory) OwesStart() bool { return m.Order.Verb.Starts() && !m.Obeyed }

// AwaitsDependencies tells whether it owes a start that comes after its dependencies.
func (m *Memory) AwaitsDependencies() bool { return m.OwesStart() && m.Order.AfterDependencies }

// Report is what the pod's status tells of the container's order and hooks. actual is its newest attempt, or nil.
func (m *Memory) Report(actual *runtime.Container) podoptions.Report {
	r := podoptions.Report{PostStart: m.PostStart, PreStop: m.PreStop}
	if m.Order.ID != "" {
		r.Restarts = max(m.OrderedAt, 0)
		if m.Order.Verb == podoptions.VerbStart || m.Order.Verb == podoptions.VerbRestart {
			r.Restarts = m.OrderedAt + 1
		}
	}
	if m.Obeyed {
		r.Order = m.Order.ID
	}
	r.Paused = isRunning(actual) && actual.Paused || m.Obeyed && m.Order.Verb == podoptions.VerbPause
	return r
}

func isRunning(c *runtime.Container) bool { return c != nil && c.State == runtime.Running }

// check notes whether the order is carried out. No task is under way for the container.
func (m *Memory) check(actual *runtime.Container) {
	switch verb := m.Order.Verb; {
	case verb == "" || actual != nil && actual.State == runtime.Unknown:
	case verb.Stops():
		m.Obeyed = !isRunning(actual)
	case verb == podoptions.VerbPause:
		m.Obeyed = !isRunning(actual) || actual.Paused
	case m.Attempt > m.OrderedAt, verb != podoptions.VerbRestart && isRunning(actual) && !actual.Paused:
		m.Obeyed = true
	}
}

// obey takes the next step of a container's order, and reports whether that is all there is to do for it.
func (s *step) obey(c *v1.Container) bool {
	m, actual := s.Memory[c.Name], Newest(s.Sandbox, c.Name)
	verb := m.Order.Verb
	stop := Action{Kind: Stop, Container: c.Name, Grace: PodGrace(s.Pod), Order: verb}
	stop.Why = fmt.Sprintf("Stopping container %s: a user has ordered %s", c.Name, verb)
	if verb == podoptions.VerbKill {
		stop.Grace = 0
	} else if m.Order.Timeout != nil {
		stop.Grace = time.Duration(*m.Order.Timeout) * time.Second
	}
	task, busy := s.Busy[c.Name]
	switch {
	case busy && task.Kind == Start && verb.Stops():
		s.do(Action{Kind: CancelStart, Container: c.Name})
	case busy && task.Kind == Stop && verb.Stops() && task.Order != m.Order.ID:
		s.do(Action{Kind: CancelStop, Container: c.Name})
	case busy:
	case !isRunning(actual):
		return m.Halted()
	case verb.Stops(), verb == podoptions.VerbRestart && !m.Obeyed:
		stop.ID = actual.ID
		s.do(stop)
	case verb != "" && actual.Paused != (verb == podoptions.VerbPause):
		s.do(Action{Kind: Freeze, Container: c.Name, ID: actual.ID, Order: verb})
	default:
		return m.Halted()
	}
	return true
}

// Parked tells whether orders keep a pod from needing anything of its machine: none of its containers is to run.
func Parked(pod *v1.Pod, memory map[string]*Memory) bool {
	halted := func(c v1.Container) bool { return memory[c.Name].Halted() && memory[c.Name].Obeyed }
	return slices.ContainsFunc(pod.Spec.Containers, halted) && !slices.ContainsFunc(pod.Spec.Containers, func(c v1.Container) bool {
		return !halted(c) && (memory[c.Name].Fate != Stays || memory[c.Name].OwesStart())
	})
}

// renew removes the sandbox in which orders have left no container running. So a stopped pod takes nothing but its
// files, and as under Docker the next run has new namespaces. It reports whether there is nothing else to do.
func (s *step) renew() bool {
	ordered, used := false, false
	for _, c := range s.Pod.Spec.Containers {
		m, actual := s.Memory[c.Name], Newest(s.Sandbox, c.Name)
		if s.busy(c.Name) || m.Options.Restart == nil || isRunning(actual) || actual != nil && actual.State == runtime.Unknown ||
			!m.Halted() && !m.OwesStart() && m.Fate != Stays {
			return false
		}
		ordered, used = ordered || m.OwesStart(), used || actual != nil && actual.State == runtime.Exited
	}
	if !Parked(s.Pod, s.Memory) && !(ordered && used) {
		return false
	}
	if s.Sandbox != nil && !s.stopContainers(func(name string) string { return "Stopping container " + name }) {
		s.whole(Action{Kind: RemoveSandbox, Order: podoptions.VerbStop})
	}
	return true
}

// SandboxRenewed is [SandboxReplaced] after an [Action] with an Order. As Docker Compose does with the hooks pre_start,
// it leaves the init containers done: see [reinitialize].
func SandboxRenewed(pod *v1.Pod, memory map[string]*Memory, old *runtime.Sandbox, now time.Time,
	terminated func(string, *runtime.Container) *v1.ContainerStateTerminated) {
	SandboxReplaced(pod, memory, old, now, terminated)
	for _, m := range memory {
		m.Renewed = m.Fate == Again && !m.OwesStart()
	}
	for i := range pod.Spec.InitContainers {
		c := &pod.Spec.InitContainers[i]
		if m := memory[c.Name]; !spec.IsSidecar(c) && m.Last != nil && m.Last.ExitCode == 0 {
			m.Ended, m.Last, m.Fresh = m.Last, nil, false
		}
	}
}

// reinitialize has the init containers run again before a start, but not a restart, in a pod without a sandbox.
func reinitialize(in Input) {
	starts := func(c v1.Container) bool {
		return in.Memory[c.Name].OwesStart() && in.Memory[c.Name].Order.Verb == podoptions.VerbStart
	}
	if in.Sandbox != nil || !slices.ContainsFunc(in.Pod.Spec.Containers, starts) {
		return
	}
	for _, c := range in.Pod.Spec.InitContainers {
		if m := in.Memory[c.Name]; !m.Fresh && m.Ended != nil {
			m.Last, m.Ended, m.Fresh = m.Ended, nil, true
		}
	}
}
