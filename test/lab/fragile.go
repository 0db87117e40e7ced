package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
)

// State is that of a part of a host: its disk, a link, its Podman or its memory.
type State string

// OK cures any part. The methods that take the other states describe them.
const (
	OK State = "ok"

	ReadOnly State = "read-only"
	Stalled  State = "stalled"
	Frozen   State = "frozen"
	Full     State = "full"
	Missing  State = "missing"

	Severed  State = "cut"
	OneWay   State = "one-way"
	Lossy    State = "lossy"
	Flapping State = "flapping"

	Hung      State = "hung"
	Broken    State = "broken"
	Exhausted State = "exhausted"
)

// fragile is nil if the host has a disk and memory of its own, which may be broken.
func (l *Lab) fragile(host string) error {
	if _, err := l.Host(host); err != nil {
		return err
	}
	if !l.Fragile || host == Client {
		return fmt.Errorf("%s has the machine's disk and memory: only the peers of `lab up --fragile` have their own", host)
	}
	return nil
}

// release ends what would keep a host's processes from ending, or from starting again.
func (l *Lab) release(host string) error {
	if l.fragile(host) != nil {
		return nil
	}
	return errors.Join(l.thawDisk(host), l.liftMemoryLimit(host))
}

// powerCycle crashes a host if it runs, and starts it again. meanwhile is done while it is off.
func (l *Lab) powerCycle(ctx context.Context, host string, meanwhile ...func(context.Context, string) error) error {
	if _, err := l.ask(ctx, request{Verb: "pid", Host: host}); err == nil {
		if err := l.Crash(ctx, host); err != nil {
			return err
		}
	}
	for _, do := range meanwhile {
		if err := do(ctx, host); err != nil {
			return err
		}
	}
	return l.Start(ctx, host)
}

// tie has `lab down` run when this process ends, however it ends: the kernel then closes its end of a pipe.
func (l *Lab) tie() error {
	var ends [2]int
	if err := syscall.Pipe2(ends[:], syscall.O_CLOEXEC); err != nil {
		return err
	}
	pipe := os.NewFile(uintptr(ends[0]), "pipe")
	defer pipe.Close()
	cmd := exec.Command("sh", "-c", `read -r _; exec "$0" down --dir "$1"`, filepath.Join(l.Bin, "lab"), l.Dir)
	cmd.Stdin, cmd.SysProcAttr = pipe, &syscall.SysProcAttr{Setsid: true}
	return cmd.Start()
}

// shell runs a script on the machine, with arguments from $0 on.
func shell(ctx context.Context, script string, args ...string) error {
	out, err := exec.CommandContext(ctx, "sh", append([]string{"-ec", script}, args...)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%v: %w: %s", args, err, out)
	}
	return nil
}
