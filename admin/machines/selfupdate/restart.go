package selfupdate

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// restarted is set in the environment by [Program.Run]. It is no setting, so it does not begin with ROOKERY_.
const restarted = "ROOKERYRESTARTED"

// Run calls daemon, and ends its context when the program was replaced. This process then becomes the new program. It
// keeps its ID, environment and output, so systemd, any other supervisor, or none, sees no change.
func (p *Program) Run(ctx context.Context, daemon func(context.Context) error) error {
	running, stop := context.WithCancel(ctx)
	defer stop()
	p.stop = stop
	err := daemon(running)
	if !p.replaced.Load() && !p.restarts.Load() || ctx.Err() != nil {
		return err
	}
	if err != nil { // a failure to stop cleanly is no reason to stay down
		fmt.Fprintln(os.Stderr, "rookery:", err)
	}
	err = syscall.Exec(p.Path, append([]string{p.Path}, p.Args...), append(os.Environ(), restarted+"=1"))
	return fmt.Errorf("start %s again: %w", p.Path, err)
}

// Restart ends the daemon of [Program.Run], which then starts the program again as after an update. It does not block.
func (p *Program) Restart() {
	p.restarts.Store(true)
	p.stop()
}

// Resumed reports whether this process has come from [Program.Run]. If so, it waits in the background for the children
// that it has inherited, such as the fencing guard, which would otherwise stay as zombies when they end. Call it once,
// before any child is started.
func Resumed() bool {
	if os.Getenv(restarted) == "" {
		return false
	}
	os.Unsetenv(restarted)
	if socket := os.Getenv("NOTIFY_SOCKET"); filepath.IsAbs(socket) {
		if _, err := os.Stat(socket); err != nil { // it was that of `rookery up --detach`, which has ended long ago
			os.Unsetenv("NOTIFY_SOCKET")
		}
	}
	stats, _ := filepath.Glob("/proc/[0-9]*/stat") // the pattern is valid
	for _, path := range stats {
		text, err := os.ReadFile(path)
		// After the name, which may have any characters, come the state and the parent.
		fields := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
		if err != nil || len(fields) < 2 || fields[1] != strconv.Itoa(os.Getpid()) {
			continue
		}
		pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path))) // the pattern has matched a process
		if child, err := os.FindProcess(pid); err == nil {
			go child.Wait() // its outcome is for the parts that watch it by their own means
		}
	}
	return true
}
