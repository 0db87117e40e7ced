package main

import (
	"cmp"
	"os"
	"slices"

	"github.com/spf13/cobra"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cluster/siteconfig"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/cmd/internal/handover"
	"github.com/rundigitalplatform/rookery/cmd/internal/kubectlargs"
)

const composeVerb = "compose"

// composeCommand stands in help for the verbs of cmd/kubectl/compose.
func composeCommand() *cobra.Command {
	return cli.Local(&cobra.Command{
		Use: composeVerb + " [ARGUMENT...]", Short: "Run a Compose file on the cluster, as docker compose does on one machine",
		Long: `It has the verbs, flags and habits of docker compose. 'rookery compose --help' lists them. The cluster flags
and --config work here too.`,
		Example:            "  rookery compose up -d\n  rookery compose -p shop logs -f web\n  rookery compose down",
		DisableFlagParsing: true, RunE: func(_ *cobra.Command, args []string) error { return runCompose(args) },
	})
}

// runCompose runs `rookery compose` with these arguments.
func runCompose(args []string) error {
	// Behind the verb, --config may belong to a command for a container.
	own := slices.IndexFunc(args, func(word string) bool { return word == "exec" || word == "run" })
	if own < 0 {
		own = len(args)
	}
	before, err := takeConfig(args[:own])
	if err != nil {
		return err
	}
	return asCompose(slices.Concat([]string{composeVerb}, before, args[own:]))
}

// asCompose becomes the carried program.
func asCompose(args []string) error {
	return execKubectl(append([]string{handover.Compose}, args...), carriedEnv())
}

// carriedEnv is the environment that tells a carried program what the configuration says of this machine.
func carriedEnv() []string {
	c := configured()
	env := append(os.Environ(), handover.Version+"="+version, handover.Podman+"="+c.PodmanSocket)
	if id, err := identity.Load(c.DataDir); err == nil { // else there is no peer, or this user may not know
		env = append(env, handover.Peer+"="+id.Name())
		if os.Geteuid() == 0 {
			env = append(env, handover.DataDir+"="+c.DataDir, handover.Folders+"="+c.composeFolders())
		}
	}
	if path, ok := localKubeconfig(); ok && os.Getenv("KUBECONFIG") == "" {
		env = kubectlargs.WithKubeconfig(env, path)
	}
	if _, err := chosenKubeconfig().ClientConfig(); clientcmd.IsEmptyConfig(err) {
		env = append(env, handover.NoCluster+"="+errNoCluster().Error())
	}
	return env
}

// composeFolders is that setting, also if it is the site's. A copy that cannot be read is the daemon's to write again.
func (c *config) composeFolders() string {
	const key = "compose-folders"
	kept, _ := siteconfig.ReadCopy(c.DataDir)
	return cmp.Or(c.given[key], kept.Site.Values[key].Text, c.ComposeFolders)
}
