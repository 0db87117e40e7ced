// Command kubectl is Kubernetes' own kubectl, which says a little more about manifests that are not as they were
// meant, whose drain waits for replicated volumes too, and whose rollout knows canary and blue/green updates.
// It also has `rookery compose` (package compose).
// It is compiled apart from rookery, compressed and embedded in it (cmd/rookery/embedded), so that one
// file carries both programs and the daemon has none of kubectl's memory.
package main

import (
	"os"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	_ "k8s.io/client-go/plugin/pkg/client/auth"
	"k8s.io/client-go/rest"
	"k8s.io/component-base/cli"
	"k8s.io/component-base/logs"
	"k8s.io/kubectl/pkg/cmd"
	"k8s.io/kubectl/pkg/cmd/plugin"
	"k8s.io/kubectl/pkg/cmd/util"

	"github.com/rundigitalplatform/rookery/cmd/internal/cmdline"
	"github.com/rundigitalplatform/rookery/cmd/internal/failover"
	"github.com/rundigitalplatform/rookery/cmd/internal/handover"
	_ "github.com/rundigitalplatform/rookery/cmd/internal/headroom"
	"github.com/rundigitalplatform/rookery/cmd/kubectl/compose"
	_ "github.com/rundigitalplatform/rookery/cmd/kubectl/english"
)

func main() {
	cmdline.HideSecrets()
	streams := genericiooptions.IOStreams{In: os.Stdin, Out: os.Stdout, ErrOut: os.Stderr}
	if len(os.Args) > 1 && os.Args[1] == handover.Compose {
		os.Exit(compose.Main(os.Args[2:], streams))
	}
	if len(os.Args) == 2 && os.Args[1] == handover.QR {
		util.CheckErr(drawQR(os.Stderr, os.Getenv(handover.QRText)))
		return
	}
	// Verbosity has to be known before the command tree, with its plugins, is built.
	if _, err := logs.GlogSetter(cmd.GetLogVerbosity(os.Args)); err != nil {
		util.CheckErr(err)
	}
	util.BehaviorOnFatal(exitWith)
	if err := cli.RunNoErrOutput(newKubectl(os.Args, streams)); err != nil {
		util.CheckErr(err)
	}
}

// newKubectl builds the tree of commands. If args name a plugin, it runs that instead.
func newKubectl(args []string, streams genericiooptions.IOStreams) *cobra.Command {
	// As cmd.NewDefaultKubectlCommand, which keeps the flags that name the cluster to itself.
	config := genericclioptions.NewConfigFlags(true).WithDeprecatedPasswordFlag().
		WithDiscoveryBurst(300).WithDiscoveryQPS(50).WithWarningPrinter(streams)
	var peers failover.Finder
	config.WithWrapConfigFn(func(c *rest.Config) *rest.Config {
		if *config.APIServer == "" {
			peers.Redirect(c, config.ToRawKubeConfigLoader(), streams.ErrOut)
		}
		return c
	})
	kubectl := cmd.NewDefaultKubectlCommandWithArgs(cmd.KubectlOptions{
		PluginHandler: cmd.NewDefaultPluginHandler(plugin.ValidPluginFilenamePrefixes),
		Arguments:     args, ConfigFlags: config, IOStreams: streams,
	})
	drainVolumesToo(kubectl, config, streams)
	knowUpdates(kubectl, config, streams)
	checkManifests(kubectl, os.Stderr)
	return kubectl
}

// exitWith ends the process for a command that has failed.
func exitWith(message string, code int) {
	fatal(os.Stderr, message)
	os.Exit(code)
}
