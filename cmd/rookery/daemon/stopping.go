package daemon

import (
	"context"
	"os/exec"
	"strings"
	"time"
)

// MachineStops tells whether systemd is shutting this machine down or rebooting it. SIGTERM alone does not say so: it
// also comes for a restart of the daemon. Without systemd, or without its answer in a second, it is false.
func MachineStops() bool {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	ask := exec.CommandContext(ctx, "systemctl", "is-system-running")
	ask.WaitDelay = 100 * time.Millisecond
	state, _ := ask.Output() // it fails in every state but "running"
	return strings.TrimSpace(string(state)) == "stopping"
}
