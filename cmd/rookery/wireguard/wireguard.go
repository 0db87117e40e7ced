// Package wireguard becomes WireGuard before most of the program is set up, so that it stays small. Import it for its
// effect; see a/shortcut for the order. Nothing that it imports may need net/http, which is what Kubernetes' packages wait for.
package wireguard

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"

	"github.com/rundigitalplatform/rookery/network/overlay/userwg"
	"github.com/rundigitalplatform/rookery/peer/memory"
)

// Verb is what the daemon starts this program with where the kernel has no WireGuard.
const Verb = "wireguard"

// memoryLimit is where the garbage collector begins to work harder: most of it are the
// buffers of packets under way.
const memoryLimit = 48 << 20

func init() {
	if len(os.Args) != 2 || os.Args[1] != Verb {
		return
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	if err := run(log); err != nil {
		log.Error("wireguard", "err", err)
		os.Exit(1)
	}
	os.Exit(0)
}

func run(log *slog.Logger) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(memoryLimit)
	}
	if err := memory.ForgetProgram(); err != nil {
		return err
	}
	return userwg.Run(ctx, os.Stdin, os.Stdout, log)
}
