package node

import (
	"cmp"
	"errors"
	"slices"
	"syscall"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/health"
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

// silenced tells whether the leader has called the pod not ready since this peer became unfit. Called with mu.
func (w *worker) silenced() bool {
	w.reports.silenced = (health.Silenced(w.pod) || w.reports.silenced) && w.a.cfg.unfit() != ""
	return w.reports.silenced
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
	for _, w := range a.allWorkers() {
		if can && w.unattended(finder) {
			pod = w.name()
		}
	}
	return pod
}

func (w *worker) unattended(finder processFinder) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.view.sandbox
	if s == nil || !s.Running || w.pod.Spec.RestartPolicy != v1.RestartPolicyAlways {
		return false
	}
	lives := func(pid int) bool { return pid > 0 && !errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) }
	unneeded := w.ending.halt.Remove && (w.a.cfg.Once == nil || !w.a.cfg.Once.Applies(w.pod))
	return slices.ContainsFunc(s.Containers, func(c runtime.Container) bool {
		if c.State != runtime.Running {
			return false
		}
		known := w.container(c.ID)
		if unneeded && known.stopped || lives(known.pid) {
			return false
		}
		pid, err := finder.Process(s, c.ID)
		// In a virtual machine, as with Kata, a container never has a process that can be found. Such a sandbox
		// has an infra container.
		gone := pid == 0 && (err == nil && known.pid != 0 || !lives(s.PID))
		if gone && w.view.late == nil { // the engine has no event if conmon cannot fork, as in a fenced pod
			w.markDirty()
		}
		if gone != known.gone || gone && w.view.late == nil {
			go w.kick() // it takes mu
		}
		known.pid, known.gone = cmp.Or(pid, known.pid), gone
		return gone
	})
}

// reportGone tells of containers that are gone before the engine is asked, which may hang.
func (w *worker) reportGone() {
	w.mu.Lock()
	s, pod := w.view.sandbox, w.pod
	gone := func(c runtime.Container) bool { return c.State == runtime.Running && w.container(c.ID).gone }
	if s == nil || w.reports.status == nil || !slices.ContainsFunc(s.Containers, gone) {
		w.mu.Unlock()
		return
	}
	status := w.report(time.Now(), w.ending.over)
	w.mu.Unlock()
	w.a.writer.submit(pod, status, false)
}
