// Package guard carries the fencing guard (cmd/guard). It is a program of its own because the packages of Kubernetes
// in rookery take memory, used or not. `make build` puts it at guard.zst before it compiles rookery.
package guard

import (
	"embed"
	"log/slog"
	"os"

	"github.com/rundigitalplatform/rookery/cmd/rookery/packed"
	"github.com/rundigitalplatform/rookery/node/fence"
)

// Verb is what the daemon starts this program with, and a directory, to have a [fence.Guard].
const Verb = "guard"

//go:embed guard*
var files embed.FS

// Carried tells whether this rookery was built with the small guard.
func Carried() bool { return program().Carried() }

func program() packed.Program { return packed.Program{Name: Verb, Files: files} }

// Run makes this process the guard of dir. The small program runs from memory, so it needs no disk: neither to start,
// nor when its time has come. If that is refused, this process is the guard itself, and Run returns as [fence.Guard].
func Run(dir string, log *slog.Logger) error {
	err := program().ExecFromMemory([]string{os.Args[0], Verb, dir})
	log.Warn("the small guard cannot be started; rookery itself is the guard, with more memory", "err", err)
	return fence.Guard(dir, log)
}
