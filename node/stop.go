package node

import (
	"context"
	"errors"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/spec"
)

// minGrace is the time between signal and kill even if preStop has used up the grace period.
const minGrace = 2 * time.Second

// engineSlack is how long the engine may take for a stop beyond the grace period. A hundred stops at once take a board over
// a minute.
const engineSlack = callTimeout

// A containerStop is the owner's side of a task that stops or pauses a running container.
type containerStop struct {
	*task
	action plan.Action
}

// warnContainer runs the preStop hooks of a sidecar whose turn to stop comes later.
func warnContainer(t *task, action plan.Action) {
	c := containerStop{t, action}
	c.note() // a hook may end the container
	c.preStop(action.Grace, func() {})
}

// stopContainer ends a running container: preStop, signal, kill.
func stopContainer(t *task, action plan.Action) {
	s, c := t.state, containerStop{t, action}
	t.containerID = action.ID
	c.note()
	s.containerEvent(t.key, v1.EventTypeNormal, "Killing", "%s", action.Why)
	if set := s.probes.of(t.key, action.ID); set != nil {
		set.OnlyReadiness()
	}
	if actual := plan.Newest(s.view.sandbox, t.key); actual != nil && actual.Paused {
		c.setPaused(false, c.warn)
	} else {
		c.warn()
	}
}

// freezeContainer pauses or unpauses a container, as its order says.
func freezeContainer(t *task, action plan.Action) {
	containerStop{t, action}.setPaused(action.Order == podoptions.VerbPause, t.state.view.markDirty)
}

// note records that this agent stops the container, and why.
func (c containerStop) note() {
	m, known := c.state.memory[c.key], c.state.attempts.of(c.action.ID)
	if !c.state.ending.begun() {
		m.Interrupt()
	}
	if known.starved != nil { // it restarts at once: a backoff would outlast the shortage
		m.Backoff = 0
	}
	if known.stopped = true; c.action.Unhealthy {
		known.failed = c.action.Why
	}
}

// setPaused pauses or unpauses the container, and then calls next.
func (c containerStop) setPaused(paused bool, next func()) {
	s, engine, id := c.state, c.state.a.cfg.Runtime, c.action.ID
	c.try(func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		return engine.PauseContainer(ctx, id, paused)
	}, func(err error) {
		s.attempts.of(id).thawed = time.Now()
		if err == nil || c.canceled() {
			next()
			return
		}
		s.containerEvent(c.key, v1.EventTypeWarning, "FailedPause", "Error: %v", err)
		c.delay(next)
	})
}

// delay calls next after a pause, so that a failed call of the engine is not repeated at once.
func (c containerStop) delay(next func()) {
	c.try(func(ctx context.Context) error {
		backoff.Sleep(ctx, retryEngine)
		return nil
	}, func(error) { next() })
}

// warn runs the preStop hooks and then stops the container. As in Docker Compose, an order's timeout begins after the hooks.
func (c containerStop) warn() {
	grace := c.action.Grace
	switch c.action.Order {
	case podoptions.VerbKill:
		c.signal(grace)
	case "":
		deadline := time.Now().Add(grace)
		c.preStop(grace, func() { c.signal(max(time.Until(deadline), minGrace)) })
	default:
		c.preStop(max(grace, plan.PodGrace(c.state.pod)), func() { c.signal(grace) })
	}
}

// preStop runs the container's preStop hooks for at most that long, unless they have run, and then calls next.
func (c containerStop) preStop(timeout time.Duration, next func()) {
	s, m, container := c.state, c.state.memory[c.key], spec.Find(c.state.pod, c.key)
	var own *v1.LifecycleHandler
	if container != nil && container.Lifecycle != nil {
		own = container.Lifecycle.PreStop
	}
	more := m.Options.PreStop
	if container == nil || timeout <= 0 || own == nil && len(more) == 0 || m.Warned == c.action.ID {
		next()
		return
	}
	m.Warned = c.action.ID
	hooks := s.hooks(container, c.action.ID)
	c.run(func(ctx context.Context) (podoptions.HookResult, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		ownErr := hooks.handle(ctx, own)
		result, err := hooks.runAll(ctx, more)
		return result, errors.Join(ownErr, err)
	}, func(result podoptions.HookResult, err error) {
		if !c.canceled() {
			m.PreStop = result
			s.requestStep() // so that a user who waits for the stop sees the hooks' output
			if err != nil {
				s.containerEvent(c.key, v1.EventTypeWarning, "FailedPreStopHook", "PreStopHook failed: %v", err)
			}
		}
		next()
	})
}

// signal sends the stop signal, and kills the container after the grace period. The engine is then asked how it ended.
func (c containerStop) signal(grace time.Duration) {
	s, engine, id := c.state, c.state.a.cfg.Runtime, c.action.ID
	if c.canceled() {
		s.view.markDirty()
		return
	}
	c.try(func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, grace+engineSlack)
		defer cancel()
		return engine.StopContainer(ctx, id, grace)
	}, func(err error) {
		if err == nil || c.canceled() {
			s.view.markDirty()
			return
		}
		s.warn("stop container", "container", c.key, "err", err)
		s.containerEvent(c.key, v1.EventTypeWarning, "FailedKillPod", "error killing container: %v", err)
		c.delay(s.view.markDirty)
	})
}
