package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"os/exec"
	"strings"
	"time"
)

// MachineStops tells whether systemd is shutting this machine down or rebooting it. SIGTERM alone does not say so: it
// also comes for a restart of the daemon. Without systemd, or without its answer in a second, it is false.
//
// During a shutdown, MachineStops also asks systemd to extend the daemon's stop timeout to timeout. The unit file may
// have a shorter TimeoutStopSec, because an upgrade by bundle replaces only the program.
func MachineStops(timeout time.Duration, log *slog.Logger) bool {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	ask := exec.CommandContext(ctx, "systemctl", "is-system-running")
	ask.WaitDelay = 100 * time.Millisecond
	state, _ := ask.Output() // it fails in every state but "running"
	if strings.TrimSpace(string(state)) != "stopping" {
		return false
	}
	if err := Notify(fmt.Sprint("EXTEND_TIMEOUT_USEC=", timeout.Microseconds())); err != nil {
		log.Info("could not ask systemd for time to stop the pods", "err", err)
	}
	return true
}
