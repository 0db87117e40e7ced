package main

import (
	"errors"
	"log/slog"
	"os"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/cmd/internal/daemon"
	"github.com/rundigitalplatform/rookery/cmd/rookery/guard"
	"github.com/rundigitalplatform/rookery/cmd/rookery/wireguard"
	"github.com/rundigitalplatform/rookery/volume/store/btrfs"
)

// settlePoolVerb is run with the directory of a pool when the daemon has been killed.
const settlePoolVerb = "settle-pool"

// runCompanion makes this process the fencing guard or userspace WireGuard, if the daemon has started it as one of
// these two, which outlive it, or what systemd runs before it to seal the live folders, or what shrinks a pool after it.
// Only with other arguments does it return.
func runCompanion(args []string) {
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	var err error
	switch {
	case len(args) == 2 && args[0] == guard.Verb:
		err = guard.Run(args[1], log)
	case len(args) == 1 && args[0] == wireguard.Verb:
		err = wireguard.Run(log)
	case len(args) == 1 && args[0] == folder.SealVerb:
		err = folder.SealAtBoot(os.Stdin, func() error { return daemon.Notify("READY=1") }, log)
	case len(args) == 2 && args[0] == settlePoolVerb:
		err = btrfs.Settle(args[1])
	default:
		return
	}
	if err != nil {
		log.Error(args[0], "err", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// incompleteBuild says that this rookery lacks the programs that it should carry; nil: it has them. `make build` packs
// all of them, so one stands for the rest.
func incompleteBuild() error {
	if guard.Carried() {
		return nil
	}
	return errors.New("this rookery was made by a plain `go build`, and lacks the programs that it carries: kubectl, " +
		"Compose, Helm, live folders and others do not work. Build it with `make build`, or install a package")
}

// companion is the command by which the daemon starts one. It names the running program, not its path: an update may
// have put another version there.
func companion(verb string, carried bool, log *slog.Logger) []string {
	if !carried {
		log.Error("this rookery was built without one of its small programs, and a second rookery does that work "+
			"with several times the memory; build with `make build`", "program", verb)
	}
	return []string{"/proc/self/exe", verb}
}
