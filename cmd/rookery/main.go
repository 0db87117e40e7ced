// Command rookery makes this machine a peer of a cluster without a master, and is the tool to look after it.
//
// Commands that are not rookery's own are kubectl's, and a rookery that is called as kubectl is kubectl.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	_ "time/tzdata" // CronJobs name time zones, and a small machine may have no list of them

	"golang.org/x/term"

	"github.com/rundigitalplatform/rookery/cmd/internal/cmdline"
)

// version is stamped by the build.
var version = "unknown"

func main() {
	cmdline.HideSecrets()
	runCompanion(os.Args[1:])
	if err := incompleteBuild(); err != nil && term.IsTerminal(int(os.Stderr.Fd())) { // programs read both streams
		fmt.Fprintln(os.Stderr, "Warning:", err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, filepath.Base(os.Args[0]), os.Args[1:])
	interrupted := ctx.Err() != nil
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "rookery:", message(err, interrupted))
		var coded interface{ ExitCode() int }
		if errors.As(err, &coded) {
			os.Exit(coded.ExitCode())
		}
		os.Exit(1)
	}
}

// message is the text of err, without Go's words for Ctrl-C.
func message(err error, interrupted bool) string {
	if !interrupted {
		return err.Error()
	}
	return strings.ReplaceAll(err.Error(), context.Canceled.Error(), "interrupted")
}
