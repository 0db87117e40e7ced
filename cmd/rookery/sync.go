package main

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

// The verbs that cmd/delivery has.
const (
	syncVerb = "sync"
	helmVerb = "helm"
)

func isDeliveryVerb(word string) bool { return word == syncVerb || word == helmVerb }

// syncCommand stands in help for the verbs of cmd/delivery/synccmd.
func syncCommand() *cobra.Command {
	return cli.Local(&cobra.Command{
		Use: syncVerb + " [ARGUMENT...]", Short: "Follow a Git repository, an OCI artifact or a directory",
		Long: `The cluster applies each new revision, watches its health, and undoes it if it fails. 'rookery sync --help'
lists the verbs. The cluster flags and --config work here too.`,
		Example:            "  rookery sync list\n  rookery sync now site\n  rookery sync undo site",
		DisableFlagParsing: true, RunE: func(_ *cobra.Command, args []string) error { return runDelivery(syncVerb, args) },
	})
}

// helmCommand stands in help for Helm's verbs.
func helmCommand() *cobra.Command {
	return cli.Local(&cobra.Command{
		Use: helmVerb + " [ARGUMENT...]", Short: "Run the Helm that this program carries",
		Long:               `It is Helm 4, with Helm's own flags. On a peer it works without being told where the cluster is.`,
		Example:            "  rookery helm list -A\n  rookery helm upgrade --install shop ./chart\n  rookery helm history shop",
		DisableFlagParsing: true, RunE: func(_ *cobra.Command, args []string) error { return runDelivery(helmVerb, args) },
	})
}

// runDelivery becomes the carried program, for one of its verbs. args may have rookery's --config.
func runDelivery(verb string, args []string) error {
	args, err := takeConfig(args)
	if err != nil {
		return err
	}
	return execDelivery(slices.Concat([]string{verb}, args), carriedEnv())
}
