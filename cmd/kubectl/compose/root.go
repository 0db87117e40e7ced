// Package compose is the command line of `rookery compose`: docker compose's verbs, flags, output and exit codes.
// It only parses and prints. apps/compose/load reads the files, and apps/compose/deploy does the work.
package compose

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/klog/v2"

	"github.com/rundigitalplatform/rookery/api/outdated"
	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// interruptedCode is the exit code after Ctrl-C.
const interruptedCode = 130

// Main runs a command line that begins with "compose", or with cobra's word for completion, and returns the exit code.
func Main(args []string, streams genericiooptions.IOStreams) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	// A read of standard input, or a copy, heeds no context: a second Ctrl-C ends the process. A signal that arrives
	// twice, as from timeout(1), must not.
	context.AfterFunc(ctx, func() { time.AfterFunc(time.Second, stop) })
	klog.SetSlogLogger(slog.New(slog.DiscardHandler)) // client-go logs each stream that is cut; deploy returns what matters
	s := &session{IOStreams: streams}
	root := newRoot(s)
	root.SetArgs(args)
	verb, err := root.ExecuteContextC(ctx)
	if err == nil && slices.Contains([]string{"ps", "ls", "images", "volumes"}, verb.Name()) {
		err = s.outdated.Err()
	}
	if ended, ok := err.(*deploy.ExitError); ok && ended.Reason == "" { // not errors.As: what wraps or joins it has more to say
		return ended.Code
	}
	if flag, ok := errors.AsType[missing](err); ok {
		err = flag // without pflag's words around it
	}
	switch {
	case err == nil:
		return 0
	case ctx.Err() != nil && errors.Is(err, context.Canceled):
		fmt.Fprintln(streams.ErrOut, "rookery: interrupted")
		return interruptedCode
	}
	fmt.Fprintln(streams.ErrOut, "rookery:", printable.Text(s.explain(err)))
	if ended, ok := errors.AsType[*deploy.ExitError](err); ok {
		return ended.Code
	} else if stale, ok := errors.AsType[outdated.Error](err); ok {
		return stale.ExitCode()
	}
	return 1
}

// newRoot builds the tree below a command called rookery, so that help and errors name what the user has typed.
func newRoot(s *session) *cobra.Command {
	cobra.EnableCommandSorting = false
	compose := &cobra.Command{
		Use: "compose", Short: "Run a Compose file on the cluster, as docker compose does on one machine",
		Example: `  rookery compose up -d
  rookery compose -f compose.yaml -f prod.yaml -p shop up -d --wait
  rookery compose logs -f web`,
		Long: `A project gets a namespace of its name, and ordinary objects in it, which 'rookery compose convert' prints.
What cannot be kept of a file is refused or warned of, by service and key, before anything is changed.

Verbs other than up, run, watch, pull, build, push, config and convert need no file: -p NAME is enough.`,
	}
	s.addFlags(compose)
	addVersionFlag(compose, s)
	compose.AddCommand(
		upCommand(s), downCommand(s), psCommand(s), logsCommand(s), execCommand(s), runCommand(s),
		restartCommand(s), stopCommand(s), startCommand(s), killCommand(s), rmCommand(s),
		pauseCommand(s), unpauseCommand(s), createCommand(s), scaleCommand(s), waitCommand(s), attachCommand(s), volumesCommand(s),
		pullCommand(s), buildCommand(s), imagesCommand(s), portCommand(s), cpCommand(s),
		watchCommand(s), pushCommand(s),
		configCommand(s), convertCommand(s), lsCommand(s), adoptCommand(s), handBackCommand(s), versionCommand(s),
	)
	compose.AddCommand(topCommand(s), statsCommand(s), eventsCommand(s), exportCommand(s), commitCommand(s))
	addMissingVerbs(compose)
	// Flags before the verb are parsed by themselves, so that -f and -p can mean something else behind `logs` and `run`.
	root := &cobra.Command{Use: "rookery", TraverseChildren: true}
	root.CompletionOptions.DisableDefaultCmd = true
	root.AddCommand(compose)
	root.SetIn(s.In)
	root.SetOut(s.Out)
	root.SetErr(s.ErrOut)
	cli.Finish(root)
	compose.SetFlagErrorFunc(misplacedFlag(compose, root.FlagErrorFunc()))
	for _, verb := range compose.Commands() {
		if s.shareFlags(verb); strings.Contains(verb.Use, "COMMAND") {
			allowEmptyWords(verb)
		}
	}
	return root
}
