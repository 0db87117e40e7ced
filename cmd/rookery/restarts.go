package main

import (
	"context"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/cmd/internal/daemon"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// slowly returns err, with which the daemon ends after it ran so long. Under systemd it waits before: versions before 254 start a
// unit again every second for ever, and what a machine lacks would be written to its SD card each time.
func slowly(ctx context.Context, err error, ran time.Duration) error {
	if err == nil || os.Getenv("NOTIFY_SOCKET") != "/run/systemd/notify" { // somebody waits at a terminal
		return err
	}
	wait := restartPause(restarts(ctx), ran)
	if wait == 0 {
		return err
	}
	_ = daemon.Notify("STATUS=" + strings.ReplaceAll(err.Error(), "\n", " ")) // the log has it, too, once this process has ended
	select {
	case <-ctx.Done():
	case <-time.After(wait):
	}
	return err
}

// restartPause is how long a daemon waits that ends with an error after it was restarted so often. The first time, when somebody
// may be looking, and after a minute of work it does not wait.
func restartPause(restarts int, ran time.Duration) time.Duration {
	if restarts == 0 || ran > time.Minute {
		return 0
	}
	return backoff.Delay(restarts, time.Second, 30*time.Second)
}

// restarts is how often systemd has started the unit by itself since somebody did; 0 if there is no such unit.
func restarts(ctx context.Context) int {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, "systemctl", "show", "--property=NRestarts", "--value", "rookery.service").Output()
	if err != nil {
		return 0
	}
	n, _ := strconv.Atoi(strings.TrimSpace(string(out))) // older ones than 235 print nothing
	return max(n, 0)
}
