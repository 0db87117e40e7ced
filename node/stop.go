package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

// minGrace is what is left between signal and kill even if preStop used it all up.
const minGrace = 2 * time.Second

// engineSlack is how long the engine may take for a stop beyond the grace itself: a
// hundred stops at once take a board over a minute.
const engineSlack = callTimeout

// stop ends a running container: preStop, signal, kill.
func (w *worker) stop(ctx context.Context, action plan.Action) {
	w.containerEvent(action.Container, v1.EventTypeNormal, "Killing", "%s", action.Why)
	w.mu.Lock()
	if p := w.probes[action.Container]; p != nil && p.id == action.ID {
		p.set.OnlyReadiness()
	}
	actual := plan.Newest(w.view.sandbox, action.Container)
	w.mu.Unlock()
	if actual != nil && actual.Paused {
		w.freeze(ctx, action.Container, action.ID, false)
	}
	grace := w.warn(ctx, action)
	if ctx.Err() != nil {
		return
	}
	call, cancel := context.WithTimeout(ctx, grace+engineSlack)
	defer cancel()
	if err := w.a.cfg.Runtime.StopContainer(call, action.ID, grace); err != nil && ctx.Err() == nil {
		w.a.log.Warn("stop container", "pod", w.name(), "container", action.Container, "err", err)
		w.containerEvent(action.Container, v1.EventTypeWarning, "FailedKillPod", "error killing container: %v", err)
		backoff.Sleep(ctx, retryEngine) // the next step asks again
	}
}

// warn runs the hooks before a stop, and returns the time between its signal and its kill. As in Docker Compose, the
// timeout of an order begins after the hooks.
func (w *worker) warn(ctx context.Context, action plan.Action) time.Duration {
	grace := action.Grace
	switch action.Order {
	case podoptions.VerbKill:
	case "":
		deadline := time.Now().Add(grace)
		w.preStop(ctx, action, deadline)
		return max(time.Until(deadline), minGrace)
	default:
		action.Grace = max(grace, plan.PodGrace(w.spec()))
		w.preStop(ctx, action, time.Now().Add(action.Grace))
	}
	return grace
}

// preStop runs the hooks of a container, once.
func (w *worker) preStop(ctx context.Context, action plan.Action, deadline time.Time) {
	pod := w.spec()
	c := spec.Find(pod, action.Container)
	if c == nil || action.Grace <= 0 {
		return
	}
	own, more := c.Lifecycle != nil && c.Lifecycle.PreStop != nil, w.lifecycle(c.Name).PreStop
	if !own && len(more) == 0 {
		return
	}
	w.mu.Lock()
	m := w.memory[c.Name]
	ran := m.Warned == action.ID
	m.Warned = action.ID
	w.mu.Unlock()
	if ran {
		return
	}
	hook, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	var err error
	if own {
		err = w.hook(hook, pod, c, action.ID, c.Lifecycle.PreStop)
	}
	result := w.runHooks(hook, c.Name, action.ID, more)
	if ctx.Err() != nil {
		return
	}
	w.mu.Lock()
	m.PreStop = result
	w.mu.Unlock()
	w.kick() // who waits for the stop sees what they have written
	if err = errors.Join(err, result.Err()); err != nil {
		w.containerEvent(c.Name, v1.EventTypeWarning, "FailedPreStopHook", "PreStopHook failed: %v", err)
	}
}

// postStart runs the hook; a container whose hook fails is stopped, as in kubelet.
func (w *worker) postStart(ctx context.Context, pod *v1.Pod, c *v1.Container, id string) {
	err := w.hook(ctx, pod, c, id, c.Lifecycle.PostStart)
	if err == nil || ctx.Err() != nil {
		return
	}
	w.containerEvent(c.Name, v1.EventTypeWarning, "FailedPostStartHook", "PostStartHook failed: %v", err)
	w.mu.Lock()
	w.container(id).unhealthy = "FailedPostStartHook"
	w.mu.Unlock()
}

// hook runs one lifecycle handler until it ends or ctx does.
func (w *worker) hook(ctx context.Context, pod *v1.Pod, c *v1.Container, id string, h *v1.LifecycleHandler) error {
	switch {
	case h.Exec != nil:
		code, output, err := w.exec(ctx, id, h.Exec.Command, 0)
		if err != nil {
			return err
		}
		if code != 0 {
			return fmt.Errorf("command %q exited with %d: %s", h.Exec.Command, code, bytes.TrimSpace(output))
		}
		return nil
	case h.HTTPGet != nil:
		return w.a.prober.HTTPGet(ctx, c, w.podIP(), h.HTTPGet)
	case h.Sleep != nil:
		backoff.Sleep(ctx, time.Duration(h.Sleep.Seconds)*time.Second)
		return nil
	case h.TCPSocket != nil:
		return fmt.Errorf("tcpSocket is not a lifecycle handler; use exec, httpGet or sleep")
	}
	return nil
}

func (w *worker) podIP() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.setup.podIPs) == 0 {
		return ""
	}
	return w.setup.podIPs[0]
}

// maxExecOutput is how much output of a probe or hook is kept.
const maxExecOutput = 10 << 10

// exec runs a command for a probe or hook, for so long at most; 0: until ctx ends.
func (w *worker) exec(ctx context.Context, id string, command []string, timeout time.Duration) (int, []byte, error) {
	var out limited
	code, err := w.a.cfg.Runtime.Exec(ctx, id, runtime.ExecOptions{
		Command: command, Timeout: timeout, ReferencePrefix: podoptions.SecretPrefix,
		Streams: runtime.Streams{Stdout: &out, Stderr: &out},
	})
	return code, out.bytes(), err
}
