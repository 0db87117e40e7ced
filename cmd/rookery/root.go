package main

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/cmd/internal/kubectlargs"
)

const kubectlVerb = "kubectl"

// rootExample has the ten commands that a first week needs.
const rootExample = `  rookery up --detach                     # make a cluster, as root on the first machine
  rookery token create                    # print what to type on each further machine
  rookery settings set site-address=IP    # one address that outlives any machine
  rookery compose up -d                   # run the Compose project of this directory
  rookery compose logs -f                 # follow its output
  rookery status                          # what is wrong, and what to do
  rookery console                         # sign in to the web console
  rookery volumes                         # where the data is, and how old its copies are
  rookery backup schedule /mnt/nas/site   # back everything up, daily
  rookery upgrade                         # bring all machines to this version`

const rootFooter = `Every kubectl verb works too: get, apply, logs, exec, rollout, describe and the others that
'rookery kubectl --help' lists. rollout also has watch, promote, abort and retry.

'rookery VERB --help' explains a verb.`

// rootCommand builds the tree of rookery's own verbs. Package cli has the rules that each of them follows.
func rootCommand() *cobra.Command {
	cobra.EnableCommandSorting = false // help lists verbs in the order in which they are added
	var config configFlag
	var showVersion bool
	root := cli.Local(&cobra.Command{
		Use: "rookery", Short: "Make a few machines one cluster without a master, with the Kubernetes API",
		Example: rootExample, Annotations: map[string]string{cli.FooterKey: rootFooter},
		PersistentPreRunE: func(c *cobra.Command, _ []string) error {
			if cli.IsLocal(c) { // those that need the configuration read it, and `up` may mend it first
				return nil
			}
			return config.check()
		},
		RunE: func(c *cobra.Command, _ []string) error {
			if showVersion {
				return thisVersion().print(c.OutOrStdout())
			}
			return c.Help()
		},
	})
	root.CompletionOptions.DisableDefaultCmd = true
	root.Flags().BoolVar(&showVersion, "version", false, "print the version")
	root.PersistentFlags().Var(&config, "config", "configuration file of this machine's peer "+
		"(default: ROOKERY_CONFIG, or "+defaultConfig+")")

	synonyms := map[string][]string{ // the words of other programs, for which the nearest spelling would mislead
		"up": {"start"}, "down": {"stop", "shutdown"}, "reset": {"leave", "uninstall"}, "peers": {"nodes", "machines"},
		"console": {"login", "signin", "dashboard", "ui"}, "sessions": {"logout", "signout"}, "backup": {"restore"},
		"status": {"info", "health"}, "usage": {"stats"}, composeVerb: {"ps"},
	}
	group := func(title string, verbs ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title})
		for _, c := range verbs {
			c.GroupID, c.SuggestFor = title, append(c.SuggestFor, synonyms[c.Name()]...)
			root.AddCommand(c)
		}
	}
	help := helpCommand()
	root.SetHelpCommand(help)
	group("This machine", cli.Local(upCommand()), initCommand(), joinCommand(), cli.Local(downCommand()),
		cli.Local(checkCommand()), cli.Local(resetCommand()))
	group("The cluster's machines", tokenCommand(), peersCommand(), settingsCommand(), upgradeCommand(), rebalanceCommand(), bundleCommand())
	group("Health and troubleshooting", statusCommand(), problemsCommand(), alertsCommand(), usageCommand(),
		crashesCommand(), netCommand(), reportCommand())
	group("Applications", composeCommand(), dockerEnvCommand(), syncCommand(), helmCommand())
	group("Data and images", volumesCommand(), poolsCommand(), operationsCommand(), backupCommand(), recoverCommand(), imageCommand())
	group("Access and keys", kubeconfigCommand(), consoleCommand(), usersCommand(), sessionsCommand(),
		lanCACommand(), rotateCommand())
	group("Other verbs", kubectlCommand(), versionCommand(), completionCommand(), manCommand(), help)

	cli.Finish(root)
	target = newClusterFlags()
	for c := range cli.All(root) {
		if !cli.IsLocal(c) {
			target.addTo(c)
		}
	}
	return root
}

func kubectlCommand() *cobra.Command {
	return cli.Local(&cobra.Command{
		Use: kubectlVerb + " [ARGUMENT...]", Short: "Run the kubectl that this program carries", DisableFlagParsing: true,
		Long: `The word kubectl can be left out, except before the verbs that rookery has too: version, completion and help.
A link to rookery that is called kubectl is kubectl.`,
		Example: "  rookery kubectl version\n  rookery kubectl --help",
		RunE:    func(_ *cobra.Command, args []string) error { return kubectlWithConfig(args) },
	})
}

// helpCommand stands in for cobra's, which succeeds for a verb that does not exist and knows none of kubectl's.
func helpCommand() *cobra.Command {
	return cli.Local(&cobra.Command{
		Use: "help [VERB...]", Short: "Explain a verb", Args: cobra.ArbitraryArgs,
		Example: "  rookery help peers add\n  rookery help rollout",
		ValidArgsFunction: func(c *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			if found, rest, err := c.Root().Find(args); err == nil && len(rest) == 0 {
				return cli.Verbs(found), cobra.ShellCompDirectiveNoFileComp
			}
			return nil, cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(c *cobra.Command, args []string) error {
			found, rest, err := c.Root().Find(args)
			switch {
			case err != nil:
				return err
			case found.Name() == composeVerb:
				return runCompose(append(rest, "--help"))
			case isDeliveryVerb(found.Name()) && found.Parent() == c.Root():
				return runDelivery(found.Name(), append(rest, "--help"))
			case len(rest) == 0 || !found.HasSubCommands():
				return found.Help()
			case found.HasParent():
				return cli.UnknownVerb(found, rest[0])
			case slices.Contains(kubectlargs.Verbs(), rest[0]):
				return asKubectl(append(rest, "--help"))
			}
			return cli.UnknownVerb(found, rest[0], kubectlargs.Verbs()...)
		},
	})
}
