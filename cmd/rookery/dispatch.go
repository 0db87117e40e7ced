package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/rundigitalplatform/rookery/cmd/internal/bundlerequest"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/cmd/internal/kubectlargs"
)

// run is main without the process: it returns what went wrong.
func run(ctx context.Context, program string, args []string) error {
	if strings.HasPrefix(program, "kubectl") {
		return asKubectl(args)
	}
	if slices.Equal(args, []string{bundlerequest.Verb}) {
		return runDelivery(bundlerequest.Role, nil)
	}
	return dispatch(ctx, rootCommand(), args)
}

// dispatch runs a verb of root's, or becomes kubectl for one of kubectl's.
func dispatch(ctx context.Context, root *cobra.Command, args []string) error {
	if isCompletion(args) {
		return complete(ctx, root, args)
	}
	switch at := kubectlargs.VerbAt(args, ourVerbs(root)); {
	case at < 0:
	case args[at] == kubectlVerb:
		return kubectlWithConfig(slices.Concat(args[:at], args[at+1:]))
	case args[at] == composeVerb:
		return runCompose(slices.Concat(args[:at], args[at+1:]))
	case isDeliveryVerb(args[at]):
		end := at + 1
		if end < len(args) && !strings.HasPrefix(args[end], "-") { // only its own verb knows which flags have a value
			end++
		}
		return runDelivery(args[at], slices.Concat(args[at+1:end], args[:at], args[end:]))
	case slices.Contains(ourVerbs(root), args[at]):
		c, rest, err := root.Find(args[at:])
		if err != nil {
			return err
		}
		if len(rest) > 0 && !strings.HasPrefix(rest[0], "-") && c.HasSubCommands() && !cli.TakesArguments(c) {
			return cli.UnknownVerb(c, rest[0]) // also with --help, which cobra would answer first
		}
		// Flags that stand before the verb go behind it, where cobra knows which of them have a value.
		args = slices.Concat(strings.Fields(c.CommandPath())[1:], args[:at], rest)
	case slices.Contains(kubectlargs.Verbs(), args[at]):
		return kubectlWithConfig(args)
	case kubectlargs.IsPlugin(args[at:]):
		return asKubectl(args)
	default:
		return cli.UnknownVerb(root, args[at], kubectlargs.Verbs()...)
	}
	root.SetArgs(append([]string{}, args...)) // for nil, cobra would read os.Args
	c, err := root.ExecuteContextC(ctx)
	if err != nil && c.Flag("check") != nil && slices.Contains(args, "--check") {
		return unknownUnlessChecked(err)
	}
	if err == nil && listsState(c) {
		return target.outdated.Err()
	}
	return err
}

// listsState reports whether a command lists replicated state, which a peer without a quorum may have missed changes of.
func listsState(c *cobra.Command) bool {
	path := strings.TrimSuffix(strings.TrimPrefix(c.CommandPath(), "rookery "), " list")
	return slices.Contains([]string{
		"volumes", "volumes kept", "volumes points", "pools", "operations", "backup schedule", "token", "users", "sessions",
		"settings", "bundle keys", "image",
	}, path)
}

// ourVerbs are the words that are not kubectl's. Its `version` is reached by `rookery kubectl version`.
func ourVerbs(root *cobra.Command) (verbs []string) {
	for _, c := range root.Commands() {
		verbs = append(append(verbs, c.Name()), c.Aliases...)
	}
	return verbs
}

// kubectlWithConfig is [asKubectl] for arguments that may have rookery's --config.
func kubectlWithConfig(args []string) error {
	args, err := takeConfig(args)
	if err != nil {
		return err
	}
	return asKubectl(args)
}

// takeConfig heeds rookery's --config among the arguments of a carried program, and returns the others.
func takeConfig(args []string) ([]string, error) {
	args, path, found := kubectlargs.CutFlag(args, "--config")
	if !found {
		return args, nil
	}
	var config configFlag
	if err := config.Set(path); err != nil {
		return nil, fmt.Errorf("--config: %w", err)
	}
	return args, config.check()
}

// asKubectl becomes kubectl. On a peer it works without being told where the cluster is.
func asKubectl(args []string) error {
	env, err := kubectlEnv(args)
	if err != nil {
		return err
	}
	return execKubectl(args, env)
}

// kubectlEnv is the environment for kubectl. It is an error if kubectl would find no cluster, and try localhost:8080.
func kubectlEnv(args []string) ([]string, error) {
	if os.Getenv("KUBECONFIG") == "" && !kubectlargs.HasFlag(args, "--kubeconfig") {
		if path, ok := localKubeconfig(); ok {
			return kubectlargs.WithKubeconfig(os.Environ(), path), nil
		}
	}
	if os.Getenv("KUBERNETES_MASTER") == "" && kubectlargs.NeedsKubeconfig(args) {
		if _, err := chosenKubeconfig().ClientConfig(); clientcmd.IsEmptyConfig(err) {
			return nil, errNoCluster()
		}
	}
	return os.Environ(), nil
}
