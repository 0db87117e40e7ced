package memory

import (
	"context"
	"fmt"
	"syscall"

	"github.com/rundigitalplatform/rookery/runtime"
)

// SignalContainer implements runtime.Runtime. SIGKILL ends the process, SIGTERM is its stop signal, and it ignores
// the others.
func (r *Runtime) SignalContainer(ctx context.Context, id string, signal syscall.Signal) error {
	c, run, err := r.current(ctx, id)
	if err != nil {
		return fmt.Errorf("signal: %w", err)
	}
	r.m.mu.Lock()
	defer r.m.mu.Unlock()
	switch {
	case signal == syscall.SIGKILL:
		r.m.end(c, run, 137, false)
	case signal == syscall.SIGTERM && !run.stopped:
		run.stopped = true
		close(run.stop)
	}
	return nil
}

// PauseContainer implements runtime.Runtime. Only the state changes: a goroutine cannot be frozen.
func (r *Runtime) PauseContainer(ctx context.Context, id string, paused bool) error {
	c, _, err := r.current(ctx, id)
	if err != nil {
		return fmt.Errorf("pause: %w", err)
	}
	r.m.mu.Lock()
	defer r.m.mu.Unlock()
	c.state.Paused = paused && c.state.State == runtime.Running
	return nil
}
