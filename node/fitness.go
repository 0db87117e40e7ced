package node

import (
	"errors"
	"slices"
	"syscall"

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

// Unattended names a pod with a container whose process has ended, and of which the engine has not told; "": there is
// none. It does not ask the engine.
func (a *Agent) Unattended() string {
	for _, w := range a.allWorkers() {
		if w.unattended() {
			return w.name()
		}
	}
	return ""
}

func (w *worker) unattended() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.view.sandbox == nil || w.pod.Spec.RestartPolicy != v1.RestartPolicyAlways {
		return false
	}
	return slices.ContainsFunc(w.view.sandbox.Containers, func(c runtime.Container) bool {
		return c.State == runtime.Running && c.PID > 0 && errors.Is(syscall.Kill(c.PID, 0), syscall.ESRCH)
	})
}
