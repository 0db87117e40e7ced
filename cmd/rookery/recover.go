package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/cmd/internal/daemon"
	"github.com/rundigitalplatform/rookery/peer/recovery"
)

func recoverCommand() *cobra.Command {
	var yes bool
	c := &cobra.Command{Use: "recover", Short: "Make a cluster of this peer, when the majority is lost for good", Args: cobra.NoArgs,
		Long: `For when so many peers are lost for good that the others have no quorum. Run it on one survivor, with
rookery stopped there. It shows what it has and asks. Then it becomes the only peer that votes.

Every other peer takes this one's state in the place of its own when it meets it, also a lost one
that comes back. What only others had is gone, so choose the survivor with the highest revision.`,
		Example: "  sudo systemctl stop rookery\n  sudo rookery recover",
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := readConfig()
			if err != nil {
				return err
			}
			return recoverCluster(cfg, c.OutOrStdout(), func() bool {
				if !yes {
					fmt.Fprint(c.OutOrStdout(), "Are the missing peers off or destroyed, and not only out of reach? (yes/no) ")
				}
				return yes || cli.Agreed(interruptible(c.Context(), c.InOrStdin()))
			})
		}}
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	return cli.Local(c)
}

func recoverCluster(cfg config, out io.Writer, ask func() bool) error {
	votes, err := identity.IsWitness(cfg.DataDir)
	if err != nil {
		return err
	}
	if votes {
		return errors.New("this machine is a witness: it cannot run a cluster, nor let others join. Do this on a peer that runs pods; if none is left, restore a backup (`rookery backup restore`)")
	}
	unlock, _, err := daemon.Lock(cfg.DataDir)
	if err != nil {
		return fmt.Errorf("%w; stop rookery on this peer first", err)
	}
	defer unlock()
	if keys, err := cfg.secretsKeys().Read(); len(keys) == 0 {
		fmt.Fprintf(out, "This peer has no keys of Secrets (%v). Unless another survivor has them, put your copy to %s before you start it.\n",
			cmp.Or(err, fs.ErrNotExist), cfg.secretsKeys().Path)
	}
	recovered := ""
	err = recovery.Recover(cfg.DataDir, func(r recovery.Plan) bool {
		describeRecovery(r, out)
		if !ask() {
			return false
		}
		recovered = r.Name
		return true
	})
	if err != nil || recovered == "" {
		return cmp.Or(err, cli.ErrNotAgreed)
	}
	_, err = io.WriteString(out, recovered+` has the cluster now.
  Start it:                                systemctl start rookery   (or: rookery up)
  Take out each peer that will not return: rookery peers remove NAME
`)
	return err
}

// describeRecovery says what will happen, and what may be lost.
func describeRecovery(r recovery.Plan, out io.Writer) {
	fmt.Fprintf(out, "%s has the cluster's state at revision %d", r.Name, r.Revision)
	if !r.Written.IsZero() {
		fmt.Fprintf(out, ", as of %s", r.Written.Local().Format(time.DateTime))
	}
	fmt.Fprintf(out, ".\nIt will be the only voter, in the place of %s.\n", strings.Join(r.Voters, ", "))
	if len(r.Others) > 0 {
		fmt.Fprintf(out, "The other peers (%s) will take its state when they meet it. Later changes that only they have are lost.\n", strings.Join(r.Others, ", "))
		fmt.Fprintln(out, volumesAfterRecovery(len(r.Others)), "Local ones wait for their machine.")
	}
	fmt.Fprintln(out, "Keys are rolled back with the state: repeat each `rookery rotate` that this peer has missed.")
}

func volumesAfterRecovery(others int) string {
	if others == 1 {
		return "Two peers have no automatic failover: each replicated volume of the other one waits for " +
			"`rookery volumes promote CLAIM`."
	}
	return "Replicated volumes of missing peers fail over if a copy is in sync and their claim allows it; " +
		"`rookery status` names those that need `rookery volumes promote CLAIM`."
}
