// Command delivery is the program that follows a Source for one run, when the daemon starts it, and it is
// `rookery sync` and `rookery helm`. It is compiled apart from rookery, compressed and embedded in it
// (cmd/rookery/embedded), so that the daemon has none of the memory of Helm, Git and Kustomize.
package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	_ "time/tzdata" // windows name time zones, and the jail has no list of them

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/perform"
	"github.com/rundigitalplatform/rookery/apps/delivery/run"
	"github.com/rundigitalplatform/rookery/cmd/delivery/bundlecmd"
	"github.com/rundigitalplatform/rookery/cmd/delivery/jail"
	"github.com/rundigitalplatform/rookery/cmd/delivery/synccmd"
	"github.com/rundigitalplatform/rookery/cmd/internal/bundlerequest"
	"github.com/rundigitalplatform/rookery/cmd/internal/cmdline"
	"github.com/rundigitalplatform/rookery/cmd/internal/handover"
)

func main() {
	cmdline.HideSecrets()
	os.Exit(dispatch(os.Args[1:]))
}

// work is what the daemon has started the program for.
func work(ctx context.Context, job delivery.Job, log *slog.Logger) (delivery.Result, error) {
	if job.Errand != nil {
		return perform.Errand(ctx, job)
	}
	return run.Once(ctx, job, log)
}

// dispatch plays the role that the first argument names, or the second if a shell asks for completions.
func dispatch(args []string) (exitCode int) {
	cobra.EnableCommandSorting = false
	var completion []string
	rest := args
	if len(args) > 0 && (args[0] == cobra.ShellCompRequestCmd || args[0] == cobra.ShellCompNoDescRequestCmd) {
		completion, rest = []string{args[0]}, args[1:]
	}
	role := ""
	if len(rest) > 0 {
		role, rest = rest[0], rest[1:]
	}
	switch role {
	case delivery.JobRole:
		return jail.Main(work)
	case "sync":
		return execute(synccmd.Command(os.Getenv(handover.Peer), os.Getenv(handover.NoCluster)), args)
	case bundlerequest.Role:
		return execute(bundlecmd.Command(), args)
	case "helm":
		return runHelm(append(completion, rest...))
	}
	fmt.Fprintf(os.Stderr, "this program is a part of rookery, and has no role %q: run `rookery sync --help`\n", role)
	return 2
}
