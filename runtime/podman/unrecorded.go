package podman

import (
	"context"
	"errors"

	"github.com/containers/podman/v4/pkg/domain/entities"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/runtime"
)

// endedUnrecorded tells whether a container has ended without an exit file: its conmon was killed too, or found /run
// full. Podman then lists it as running for ever.
func (r *Runtime) endedUnrecorded(ctx context.Context, c entities.ListContainer) bool {
	dead := func(pid int) bool { return pid > 0 && errors.Is(unix.Kill(pid, 0), unix.ESRCH) }
	if state(c.State) != runtime.Running || !dead(c.Pid) {
		return false
	}
	for range 2 { // conmon may have written the file just after the first look
		now, err := r.inspect(ctx, c.ID)
		if err != nil || now.State == nil || state(now.State.Status) != runtime.Running || !dead(now.State.ConmonPid) {
			return false // after an error the next list tells
		}
	}
	return true
}
