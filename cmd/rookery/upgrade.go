package main

import (
	"context"
	"fmt"
	"os/exec"
	"slices"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/machines/fleet"
)

func upgradeCommand() *cobra.Command {
	var u fleet.Upgrade
	var packages string
	c := &cobra.Command{
		Use: "upgrade [PEER...]", Short: "Give the other peers this machine's version, over SSH",
		Args: cobra.ArbitraryArgs, ValidArgsFunction: completePeers,
		Long: `Update this machine's peer first. Then 'rookery upgrade' copies its program to the
other peers, or to those that are named, one after the other, the leader last. It
waits until each is well again, and stops at the first trouble. Pods run on, unless
--drain moves them away before. It may be interrupted and run again.

A peer is reached as 'peers add' or the last upgrade did from this machine, else by
a host of ssh's configuration that has its address, else as root at its address.`,
		Example: "  rookery upgrade\n  rookery upgrade pi3 --drain --ssh pi3=pi@192.168.1.13",
		RunE: func(c *cobra.Command, names []string) (err error) {
			if u.Operator, err = operator(c, packages); err != nil {
				return err
			}
			client, err := dial()
			if err != nil {
				return err
			}
			u.Cluster = upgradedCluster{client, u.Offer.Program}
			return u.Run(c.Context(), names)
		},
	}
	c.Flags().StringVar(&u.User, "user", "",
		"who signs in there (default: as before, or root); one other than root must be allowed sudo without a password")
	c.Flags().StringToStringVar(&u.SSH, "ssh", nil, "how SSH reaches a peer, PEER=[USER@]HOST[:PORT]")
	c.Flags().StringVarP(&u.Identity, "identity", "i", "", "file of the SSH key (default: as ssh chooses)")
	c.Flags().StringVar(&packages, "packages", "", "directory with packages to install, also for other architectures")
	c.Flags().BoolVar(&u.Drain, "drain", false, "move the pods away before")
	return c
}

// upgradedCluster is a fleet.Cluster. It drains by running this program as kubectl.
type upgradedCluster struct {
	client  *adminapi.Client
	program string
}

func (u upgradedCluster) Status(ctx context.Context) (fleet.Status, error) {
	s, err := u.client.Status(ctx)
	status := fleet.Status{Quorum: s.Quorum, ReadyPods: s.Pods.Ready, Pods: s.Pods.Total}
	for _, p := range s.Peers {
		status.Peers = append(status.Peers, fleet.Peer{
			Name: p.Name, Address: p.Address, Version: p.Version, State: stateText(p),
			Alive: p.State == adminapi.Alive, Self: p.Self, Witness: p.Witness,
			Leader: p.Role == adminapi.Leader, Votes: p.Role == adminapi.Leader || p.Role == adminapi.Voter,
		})
	}
	return status, err
}

func (u upgradedCluster) Drain(ctx context.Context, peer string) error {
	// The machine comes back with its data.
	return u.kubectl(ctx, "drain", peer, "--ignore-daemonsets", "--delete-emptydir-data", "--wait-for-volumes=false")
}

func (u upgradedCluster) Uncordon(ctx context.Context, peer string) error {
	return u.kubectl(ctx, "uncordon", peer)
}

func (u upgradedCluster) kubectl(ctx context.Context, args ...string) error {
	out, err := exec.CommandContext(ctx, u.program, slices.Concat([]string{kubectlVerb}, args, target.args())...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("kubectl %s: %w\n%s", args[0], err, out)
	}
	return nil
}
