package node

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/runtime"
)

// FitnessChanged has the agent look again at [Config.Unfit].
func (a *Agent) FitnessChanged() {
	a.node.kick()
	for _, w := range a.allWorkers() {
		w.kick()
	}
}

func (c *Config) unfit() string {
	if c.Unfit == nil {
		return ""
	}
	return c.Unfit()
}

// processFinder is a runtime that finds a process of a container without its engine; 0: it has none.
type processFinder interface {
	Process(s *runtime.Sandbox, container string) (pid int, err error)
}

// Unattended names a pod with a container that has ended, of which the engine has not told; "": there is none. It does
// not ask the engine. Such containers are no longer ready. One that was stopped because its pod is deleted needs no
// restart, and counts only if the pod must not run twice: then a successor waits for it.
func (a *Agent) Unattended() (pod string) {
	finder, can := a.cfg.Runtime.(processFinder)
	if !can {
		return ""
	}
	p := &a.processes
	p.mu.Lock()
	defer p.mu.Unlock()
	p.before, p.pids = p.pids, map[string]int{}
	for w, snap := range a.snapshots() {
		if p.check(finder, w, snap) {
			pod = w.name
		}
	}
	return pod
}

// processWatch remembers a process of each running container, by container ID, to notice its end without the engine.
type processWatch struct {
	mu           sync.Mutex
	pids, before map[string]int // of this round, and of the last one
}

// check reports whether a container of the pod has no process, and lets the pod's owner know.
func (p *processWatch) check(finder processFinder, w *worker, snap *snapshot) (unattended bool) {
	sandbox, once := snap.sandbox, snap.a.cfg.Once
	if sandbox == nil || !sandbox.Running || snap.pod.Spec.RestartPolicy != v1.RestartPolicyAlways {
		return false
	}
	lives := func(pid int) bool { return pid > 0 && !errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) }
	unneeded := snap.ending.halt.Remove && (once == nil || !once.Applies(snap.pod))
	for _, c := range sandbox.Containers {
		known, last := snap.attempts[c.ID], p.before[c.ID]
		if p.pids[c.ID] = last; c.State != runtime.Running || unneeded && known.stopped || lives(last) {
			continue
		}
		pid, err := finder.Process(sandbox, c.ID)
		p.pids[c.ID] = cmp.Or(pid, last)
		// In a virtual machine, as with Kata, a container never has a process that can be found. Such a sandbox
		// has an infra container.
		gone := pid == 0 && (err == nil && last != 0 || !lives(sandbox.PID))
		if gone != known.gone || gone && snap.late == nil {
			w.send(func(s *podState) { s.noteGone(c.ID, gone) })
		}
		unattended = unattended || gone
	}
	return unattended
}

// noteGone records whether a running container has lost its processes.
func (s *podState) noteGone(id string, gone bool) {
	s.attempts.of(id).gone = gone
	if gone && s.view.late == nil { // the engine has no event if conmon cannot fork, as in a fenced pod
		s.view.markDirty()
	}
	s.requestStep()
}

// reportGone reports containers without a process before the engine is asked, which may hang.
func (s *podState) reportGone() {
	gone := func(c runtime.Container) bool { return c.State == runtime.Running && s.attempts.of(c.ID).gone }
	if s.reports.status != nil && slices.ContainsFunc(s.view.containers(), gone) {
		s.a.writer.submit(s.pod, s.report(time.Now(), s.ending.over), false)
	}
}
