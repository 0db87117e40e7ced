package main

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/cmd/rookery/cli"
	"github.com/rundigitalplatform/rookery/volume/kept"
)

func volumesRestoreCommand() *cobra.Command {
	var as, only string
	var yes bool
	var timeout time.Duration
	c := &cobra.Command{Use: "restore ID", Short: "Bring back kept data, or a claim as a checkpoint has it",
		Args: cobra.ExactArgs(1),
		Long: `Brings back data that "rookery volumes kept" lists. If its claim is gone, it is
created again. If the claim is there, its pods are restarted with the kept data,
and what it has now is kept in turn. With --as it becomes a new claim instead.

With the ID checkpoint/NAME, the claim of --claim goes back to its state before
an update, with the claims that are used together with it. No version changes.`,
		Example: `  rookery volumes restore 3f9a1c07be
  rookery volumes restore 3f9a1c07be --as data-before
  rookery volumes restore 3f9a1c07be --claim shop/photos
  rookery volumes restore checkpoint/site-4f2a91c07e --claim shop/data`}
	c.RunE = func(c *cobra.Command, args []string) error {
		if name, is := strings.CutPrefix(args[0], "checkpoint/"); is && as != "" {
			return errors.New("--as is for kept data: for a new claim from a checkpoint, name its VolumeSnapshot as the " +
				"claim's dataSource; `rookery get volumesnapshots -A` lists them")
		} else if is {
			return restoreCheckpoint(c, name, only, yes, timeout)
		}
		if err := qualifyClaims(c, &as, &only); err != nil {
			return err
		}
		client, err := dialVolumes()
		if err != nil {
			return err
		}
		all, err := listKept(c, client.Client)
		if err != nil {
			return err
		}
		items, others, err := kept.Find(all, args[0])
		if err != nil {
			return err
		}
		r := &kept.Restore{API: client.api, Peers: client, Out: c.OutOrStdout()}
		if err := r.Plan(c.Context(), items, only, as); err != nil {
			return err
		}
		r.Mention(others)
		if err := cli.Confirm(c, yes || !r.Replaces(), "Go back to the kept data?"); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(c.Context(), timeout)
		defer cancel()
		return r.Run(ctx)
	}
	c.Flags().StringVar(&as, "as", "", "make it the new claim [NAMESPACE/]NAME")
	c.Flags().StringVar(&only, "claim", "", "of several claims with this ID, only [NAMESPACE/]NAME")
	c.Flags().StringP("namespace", "n", "", "the namespace of --as and --claim (default: that of the kept data)")
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	c.Flags().Var(cli.Duration(&timeout, 10*time.Minute), "timeout", "how long it may take")
	return c
}

// qualifyClaims puts the namespace of -n, if that is given, before the claims that are not "".
func qualifyClaims(c *cobra.Command, claims ...*string) error {
	if c.Flag("namespace").Value.String() == "" {
		return nil
	}
	err := errors.New("-n is for --as and --claim: the ID alone names the data, in whichever namespace")
	for _, claim := range claims {
		if *claim == "" {
			continue
		}
		var namespace, name string
		if namespace, name, err = claimArgument(c, *claim); err != nil {
			return err
		}
		*claim = namespace + "/" + name
	}
	return err
}
