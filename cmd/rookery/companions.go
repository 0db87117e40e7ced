package main

import (
	"errors"
	"log/slog"
	"os"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/cmd/internal/daemon"
	"github.com/rundigitalplatform/rookery/cmd/rookery/embedded"
	"github.com/rundigitalplatform/rookery/network/overlay/userwg"
	"github.com/rundigitalplatform/rookery/node/fence"
	"github.com/rundigitalplatform/rookery/volume/store/btrfs"
)

// The commands by which the daemon and systemd start companions.
const (
	guardVerb      = string(embedded.Guard)     // takes the directory of a [fence.Guard]
	wireGuardVerb  = string(embedded.WireGuard) // runs where the kernel has no WireGuard
	settlePoolVerb = "settle-pool"              // takes the directory of a pool, after the daemon was killed
)

// runCompanion makes this process the fencing guard or userspace WireGuard, if the daemon has started it as one of
// these two, which outlive it, or what systemd runs before it to seal the live folders, or what shrinks a pool after it.
// Only with other arguments does it return.
func runCompanion(args []string) {
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	var err error
	switch {
	case len(args) == 2 && args[0] == guardVerb:
		err = runGuard(args[1], log)
	case len(args) == 1 && args[0] == wireGuardVerb:
		err = runWireGuard(log)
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

// runGuard makes this process the guard of dir. The small program runs from memory, so that fencing needs no disk. If
// the kernel refuses that, rookery itself is the guard.
func runGuard(dir string, log *slog.Logger) error {
	err := embedded.Guard.ExecFromMemory([]string{os.Args[0], guardVerb, dir})
	log.Warn("the small guard cannot be started; rookery itself is the guard, with more memory", "err", err)
	return fence.Guard(dir, log)
}

// runWireGuard makes this process WireGuard. The small program runs from the cache, where the kernel can evict its
// pages, or else from memory. If both fail, rookery itself is WireGuard.
func runWireGuard(log *slog.Logger) error {
	args := []string{os.Args[0], wireGuardVerb}
	err := embedded.WireGuard.ExecFromCache(args, os.Environ())
	log.Info("WireGuard cannot be started from the cache, and is tried from memory", "err", err)
	err = embedded.WireGuard.ExecFromMemory(args)
	log.Warn("the small WireGuard cannot be started; rookery itself is WireGuard, with more memory", "err", err)
	return userwg.Main(log)
}

// incompleteBuild says that this rookery lacks the programs that it should carry; nil: it has them. `make build` packs
// all of them, so one stands for the rest.
func incompleteBuild() error {
	if embedded.Guard.Carried() {
		return nil
	}
	return errors.New("this rookery was made by a plain `go build`, and lacks the programs that it carries: kubectl, " +
		"Compose, Helm, live folders and others do not work. Build it with `make build`, or install a package")
}

// companion is the command by which the daemon starts one. It names the running program, not its path: an update may
// have put another version there.
func companion(program embedded.Program, log *slog.Logger) []string {
	if !program.Carried() {
		log.Error("this rookery was built without one of its small programs, and a second rookery does that work "+
			"with several times the memory; build with `make build`", "program", string(program))
	}
	return []string{"/proc/self/exe", string(program)}
}
