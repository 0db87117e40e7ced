package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/klog/v2"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// interruptedCode is the exit code after Ctrl-C.
const interruptedCode = 130

// execute runs a verb below a command called rookery, so that help and errors name what the user has typed. An error
// with a method ExitCode chooses the code, and is printed unless its text is empty.
func execute(verb *cobra.Command, args []string) (exitCode int) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	// A question heeds no context: a second Ctrl-C ends the process.
	context.AfterFunc(ctx, func() { time.AfterFunc(time.Second, stop) })
	klog.SetSlogLogger(slog.New(slog.DiscardHandler)) // client-go logs what it also returns
	root := &cobra.Command{Use: "rookery"}
	root.CompletionOptions.DisableDefaultCmd = true
	root.AddCommand(verb)
	cli.Finish(root)
	root.SetArgs(args)
	err := root.ExecuteContext(ctx)
	switch {
	case err == nil:
		return 0
	case ctx.Err() != nil && errors.Is(err, context.Canceled):
		fmt.Fprintln(os.Stderr, "rookery: interrupted")
		return interruptedCode
	case err.Error() != "":
		fmt.Fprintln(os.Stderr, "rookery:", printable.Line(err.Error()))
	}
	var coded interface{ ExitCode() int }
	if errors.As(err, &coded) {
		return coded.ExitCode()
	}
	return 1
}
