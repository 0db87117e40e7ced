package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
)

// Freeze has every process of a host stand still, as under a hung kernel. Its cable stays, so connections to it are
// accepted and never answered. Thaw or Crash ends that.
func (l *Lab) Freeze(ctx context.Context, host string) error {
	return l.signalAll(ctx, host, syscall.SIGSTOP)
}

// Thaw lets the processes of a frozen host go on.
func (l *Lab) Thaw(ctx context.Context, host string) error {
	return l.signalAll(ctx, host, syscall.SIGCONT)
}

// CutPower crashes hosts of a fragile lab at one moment, and loses what they have not synced. None of their processes
// sees its disk or another of them fail. [Lab.SetDisk] with OK starts a host again.
func (l *Lab) CutPower(ctx context.Context, hosts ...string) error {
	abort := func(ctx context.Context, host string) error { return l.SetDisk(ctx, host, ReadOnly) }
	for _, step := range []func(context.Context, string) error{l.Freeze, abort, l.Crash} {
		for _, host := range hosts {
			if err := step(ctx, host); err != nil {
				return err
			}
		}
	}
	return nil
}

// signalAll signals a host's first process and its descendants, also those that are born meanwhile.
func (l *Lab) signalAll(ctx context.Context, host string, signal syscall.Signal) error {
	first, err := l.ask(ctx, request{Verb: "pid", Host: host})
	if err != nil {
		return err
	}
	for done, before := map[int]bool{}, -1; len(done) > before; {
		before = len(done)
		all, err := descendants(first.PID)
		if err != nil {
			return err
		}
		for _, p := range append(all, procfs.Proc{PID: first.PID}) {
			if done[p.PID] {
				continue
			}
			done[p.PID] = true
			if err := syscall.Kill(p.PID, signal); err != nil && !errors.Is(err, syscall.ESRCH) {
				return fmt.Errorf("signal process %d of %s: %w", p.PID, host, err)
			}
		}
	}
	return nil
}

// frozen tells whether a process stands still by a signal.
func frozen(pid int) bool {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return false
	}
	stat, err := p.Stat()
	return err == nil && stat.State == "T"
}

// stopTimeout is TimeoutStopSec of the daemon's unit.
const stopTimeout = 200 * time.Second

// Poweroff stops a host as a systemd without logind does: `systemctl is-system-running` says "stopping", the daemon gets
// SIGTERM and stopTimeout, and then all processes end.
func (l *Lab) Poweroff(ctx context.Context, host string) (err error) {
	if _, err := l.Host(host); err != nil {
		return err
	}
	dir := l.systemd(host)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := os.WriteFile(filepath.Join(dir, "systemctl"), []byte("#!/bin/sh\necho stopping\nexit 1\n"), 0o755); err != nil {
		return err
	}
	if err := l.Terminate(ctx, host); err != nil {
		return err
	}
	return l.Crash(ctx, host)
}

// Reboot is Poweroff and Start.
func (l *Lab) Reboot(ctx context.Context, host string) error {
	if err := l.Poweroff(ctx, host); err != nil {
		return err
	}
	return l.Start(ctx, host)
}

// Terminate ends a peer's daemon, if it runs, as `systemctl stop` does: by SIGTERM, and by signal 9 after stopTimeout.
func (l *Lab) Terminate(ctx context.Context, host string) error {
	daemons, err := l.Daemons()
	pid, runs := daemons[host]
	if err != nil || !runs {
		return err
	}
	if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
		return fmt.Errorf("stop the daemon of %s: %w", host, err)
	}
	for began := time.Now(); alive(pid) && time.Since(began) < stopTimeout && ctx.Err() == nil; {
		time.Sleep(20 * time.Millisecond)
	}
	return l.Kill(ctx, host)
}

// systemd is the directory on a host's PATH that has a systemctl while the host is being stopped.
func (l *Lab) systemd(host string) string { return filepath.Join(l.HostDir(host), "systemd") }
