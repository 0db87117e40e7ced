package main

import (
	"context"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/cmd/internal/kubectlargs"
)

// completionCommand prints what makes a shell complete rookery's verbs, and kubectl's behind them.
func completionCommand() *cobra.Command {
	shells := map[string]func(*cobra.Command, io.Writer) error{
		"bash":       func(root *cobra.Command, out io.Writer) error { return root.GenBashCompletionV2(out, true) },
		"zsh":        (*cobra.Command).GenZshCompletion,
		"fish":       func(root *cobra.Command, out io.Writer) error { return root.GenFishCompletion(out, true) },
		"powershell": (*cobra.Command).GenPowerShellCompletionWithDesc,
	}
	return cli.Local(&cobra.Command{
		Use: "completion bash|zsh|fish|powershell", Short: "Print a script that makes a shell complete these commands",
		Long: "The script completes rookery's commands and kubectl's. The packages install it.",
		Example: `  rookery completion bash | sudo tee /etc/bash_completion.d/rookery
  rookery completion fish > ~/.config/fish/completions/rookery.fish`,
		ValidArgs: []cobra.Completion{"bash", "zsh", "fish", "powershell"}, Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error { return shells[args[0]](c.Root(), c.OutOrStdout()) },
	})
}

// isCompletion says that it is a shell that calls, to know what may stand in the place of the last word.
func isCompletion(args []string) bool {
	return len(args) > 1 && (args[0] == cobra.ShellCompRequestCmd || args[0] == cobra.ShellCompNoDescRequestCmd)
}

// complete answers such a call, or has kubectl do it.
func complete(ctx context.Context, root *cobra.Command, args []string) error {
	call, before, last := args[:1], args[1:len(args)-1], args[len(args)-1:]
	at := kubectlargs.VerbAt(before, ourVerbs(root))
	switch {
	case at < 0 && kubectlargs.VerbAt(append(slices.Clone(before), kubectlVerb), ourVerbs(root)) < 0:
		return asKubectl(args) // the value of a flag that stands before the verb
	case at < 0:
		root.ValidArgs = kubectlargs.Verbs()
		root.SetArgs(slices.Concat(call, last))
	case before[at] == kubectlVerb:
		return asKubectl(slices.Concat(call, before[at+1:], last))
	case before[at] == composeVerb:
		return asCompose(slices.Concat(call, before[at:], last))
	case isDeliveryVerb(before[at]):
		return execDelivery(slices.Concat(call, before[at:], last), carriedEnv())
	case !slices.Contains(ourVerbs(root), before[at]):
		return asKubectl(args)
	default:
		root.SetArgs(slices.Concat(call, before[at:], last))
	}
	return root.ExecuteContext(ctx)
}
