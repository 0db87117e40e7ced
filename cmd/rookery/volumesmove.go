package main

import (
	"github.com/spf13/cobra"
)

func volumesMoveCommand() *cobra.Command {
	c := &cobra.Command{Use: "move [NAMESPACE/]CLAIM PEER", Short: "Move a replicated volume to another peer",
		Args: cobra.ExactArgs(2),
		Long: `Moves the volume of a claim to another peer, with the pods that use it and their
other replicated volumes. The data is copied while the pods run. Then they end,
the last changes are sent, and they start there; nothing is lost. Ctrl-C calls
the move off until a pod has ended: its successor may be on the other peer at
once, and volumes follow their pods.` + byTheLeader,
		Example: `  rookery volumes move shop/data-postgres-0 pi3
  rookery volumes move data-postgres-0 pi3 -n shop --timeout 1d`}
	run := operationFlags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		namespace, claim, err := claimArgument(c, args[0])
		if err != nil {
			return err
		}
		return run.submit(inNamespace(namespace, "volumes", claim, "move"), map[string]any{"peer": peerArgument(args[1])})
	}
	claimNamespaceFlag(c)
	return c
}
