// Command guard is the fencing guard: it kills the pods that must not run twice when their peer's lease has ended.
// `rookery guard DIR` becomes this program, which it carries with it (cmd/rookery/embedded), and keeps its arguments.
package main

import (
	"log/slog"
	"os"

	"github.com/rundigitalplatform/rookery/node/fence"
)

func main() {
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	if len(os.Args) != 3 {
		log.Error("the daemon of rookery starts this program, as `rookery guard DIR`")
		os.Exit(2)
	}
	// The kernel has named it after a file descriptor. Without "rookery" in its name, `pkill rookery` spares it.
	if err := os.WriteFile("/proc/self/comm", []byte("fencing-guard"), 0); err != nil {
		log.Warn("the guard has no name in lists of processes", "err", err)
	}
	if err := fence.Guard(os.Args[2], log); err != nil {
		log.Error("guard", "err", err)
		os.Exit(1)
	}
}
