package podman

import (
	"context"
	"fmt"
	"strconv"
	"syscall"

	"github.com/containers/podman/v4/libpod/define"
	"github.com/containers/podman/v4/pkg/bindings/containers"

	"github.com/rundigitalplatform/rookery/runtime"
)

// SignalContainer implements runtime.Runtime.
func (r *Runtime) SignalContainer(ctx context.Context, id string, signal syscall.Signal) error {
	if err := do(ctx, r.engine, func(ctx context.Context) error {
		return containers.Kill(ctx, id, new(containers.KillOptions).WithSignal(strconv.Itoa(int(signal))))
	}); err != nil {
		return fmt.Errorf("signal container %s: %w", id, err)
	}
	return nil
}

// PauseContainer implements runtime.Runtime by the container's own freezer, which is below that of its pod.
func (r *Runtime) PauseContainer(ctx context.Context, id string, paused bool) error {
	c, err := r.inspect(ctx, id)
	if err != nil {
		return fmt.Errorf("inspect container %s: %w", id, err)
	}
	if c.State == nil || state(c.State.Status) != runtime.Running {
		return fmt.Errorf("container %s does not run", id)
	}
	if paused == (c.State.Status == define.ContainerStatePaused.String()) {
		return nil
	}
	if err := do(ctx, r.engine, func(ctx context.Context) error {
		if paused {
			return containers.Pause(ctx, id, nil)
		}
		return containers.Unpause(ctx, id, nil)
	}); err != nil {
		return fmt.Errorf("set the freezer of container %s: %w", id, err)
	}
	return nil
}
