package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"
)

func volumesMoveCommand() *cobra.Command {
	c := &cobra.Command{Use: "move [NAMESPACE/]CLAIM [PEER]", Short: "Move a volume to another peer, or to another pool",
		Args: cobra.RangeArgs(1, 2),
		Long: `Moves the volume of a claim to another peer, with the pods that use it and their
other replicated volumes. The data is copied while the pods run. Then they end,
the last changes are sent, and they start there. The volumes lose nothing, but
files outside them do not move. Ctrl-C calls the move off until a pod has ended:
its successor may be on the other peer at once, and volumes follow their pods.` + byTheLeader + `

With --pool in place of a peer, the volume and its copies move to another pool of
their peers. Its pods are restarted; those of a local volume wait while it is
copied. The peers go on if the command ends; to call that off, name the old pool.

With neither a peer nor --pool, the volume of a live folder moves to the disk that
the folder is on, which gets a pool if it has none.
A move waits for programs with open files in the folder before it stops a pod, and
Ctrl-C then calls it off. A project that you move off its folder's peer stays away.
` + claimNames,
		Example: `  rookery volumes move shop/data-postgres-0 pi3
  rookery volumes move data-postgres-0 pi3 -n shop --timeout 1d
  rookery volumes move shop/photos --pool big
  rookery volumes move ./photos`}
	run := operationFlags(c)
	pool := c.Flags().String("pool", "", "the pool to move it to, on the peers that have it now")
	c.RunE = func(c *cobra.Command, args []string) error {
		namespace, claim, err := claimArgument(c, args[0])
		if err != nil {
			return err
		}
		switch {
		case len(args) == 2 && *pool != "", len(args) == 1 && *pool == "" && c.Flag("pool").Changed:
			return errors.New("name either a peer or --pool")
		case len(args) == 1:
			if run.timeout > 0 {
				ctx, cancel := context.WithTimeout(c.Context(), run.timeout)
				defer cancel()
				c.SetContext(ctx)
			}
			if *pool == "" {
				return moveToFolder(c, namespace, claim, !run.detach)
			}
			return moveToPool(c, namespace, claim, *pool, !run.detach)
		}
		return run.submit(inNamespace(namespace, "volumes", claim, "move"), map[string]any{"peer": peerArgument(args[1])})
	}
	claimNamespaceFlag(c)
	return c
}
