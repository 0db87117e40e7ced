// Command witness is a peer that only votes. `rookery up --witness` joins the cluster and then becomes this program,
// which it carries with it (cmd/rookery/witness). Its argument is a witness.Config.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/rundigitalplatform/rookery/cmd/internal/daemon"
	"github.com/rundigitalplatform/rookery/peer/witness"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "rookery:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) != 1 {
		return errors.New("`rookery up --witness` starts this program")
	}
	var cfg witness.Config
	if err := json.Unmarshal([]byte(args[0]), &cfg); err != nil {
		return fmt.Errorf("read the configuration: %w", err)
	}
	return daemon.Vote(ctx, cfg, slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: cfg.LogLevel})))
}
