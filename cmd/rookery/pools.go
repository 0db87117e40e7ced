package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

func poolsCommand() *cobra.Command {
	c := &cobra.Command{Use: "pools", Aliases: []string{"pool"}, Short: "List the disks on which the peers keep volumes",
		Args: cobra.NoArgs,
		Long: `Lists the pools of all peers. SIZE and USED are those of a pool's disk, ROOM is what its volumes may still take, ` +
			`and DATA counts its volumes, copies, snapshots and kept data. The pool "default" is in the data directory.`,
		Example: `  rookery pools
  rookery pools add big pi1 /mnt/big`}
	c.RunE = showing(cli.OutputFlag(c), "list pools", (*adminapi.Client).Pools, printPools)
	cli.AddList(c)
	c.AddCommand(poolsAddCommand(), poolsRenameCommand(), poolsRemoveCommand(), poolsExtractCommand())
	return c
}

func printPools(out io.Writer, all []inventory.Pool) error {
	w, notes := tabwriter.NewWriter(out, 0, 8, 3, ' ', 0), ""
	fmt.Fprintln(w, "PEER\tPOOL\tSTATE\tSIZE\tUSED\tROOM\tDATA\tWRITTEN/DAY\tDIRECTORY")
	aliases := aliasesIn(all)
	for _, p := range all {
		state, sizes := "ready", "-\t-\t-"
		switch {
		case p.Name == "":
			fmt.Fprintf(w, "%s\t-\tunknown\t%s\t-\t-\t-\n", p.Peer, sizes)
			notes += fmt.Sprintf("\n%s does not list its pools: %s", p.Peer, printable.Line(p.Fault))
			continue
		case p.Fault != "":
			state = "failed"
		case p.Successor != "":
			state = "leaving"
		}
		if size := func(bytes int64) string { return units.BytesSize(float64(bytes)) }; p.Size > 0 {
			sizes = size(p.Size) + "\t" + size(p.Used) + "\t" + size(p.Room)
		}
		written := "-"
		if p.WrittenDaily > 0 {
			written = units.BytesSize(float64(p.WrittenDaily))
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%s\t%s\n", p.Peer, p.Name, state, sizes, len(p.Data), written, printable.Line(p.Dir))
		if why := cmp.Or(p.Fault, p.Stuck); why != "" {
			notes += fmt.Sprintf("\nPool %s of %s: %s", p.Name, p.Peer, printable.Line(why))
		}
		if len(p.WrittenDailyBy) > 0 {
			notes += "\n" + describeWriters(p, aliases)
		}
		for _, m := range p.Moves {
			notes += "\n" + describeMove(p, m, aliases)
		}
	}
	if notes != "" {
		fmt.Fprintln(w, notes)
	}
	return w.Flush()
}

// aliasesIn looks up those of the claims that have data in some pools.
func aliasesIn(all []inventory.Pool) alias.Set {
	var keys []string
	for _, p := range all {
		keys = append(keys, p.Data...)
	}
	return askAliases(keys...)
}

// describeWriters names the volumes that write most to a pool.
func describeWriters(p inventory.Pool, aliases alias.Set) string {
	const most = 5
	by := p.WrittenDailyBy
	all := slices.SortedFunc(maps.Keys(by), func(a, b string) int { return cmp.Or(cmp.Compare(by[b], by[a]), cmp.Compare(a, b)) })
	for i, claim := range all {
		all[i] = printable.Line(aliases.Name(claim)) + " " + units.BytesSize(float64(by[claim]))
	}
	if len(all) > most {
		all = append(all[:most], fmt.Sprintf("and %d more (see -o json)", len(all)-most))
	}
	return fmt.Sprintf("Written a day to pool %s of %s, estimated: %s", p.Name, p.Peer, strings.Join(all, ", "))
}

func describeMove(from inventory.Pool, m inventory.PoolMove, aliases alias.Set) string {
	what := aliases.Name(cmp.Or(m.Claim, m.Name))
	if m.Stuck != "" {
		return fmt.Sprintf("%s cannot move to pool %s on %s: %s", what, m.To, from.Peer, printable.Line(m.Stuck))
	} else if m.Waiting != "" {
		return fmt.Sprintf("%s waits to move to pool %s: %s.", what, m.To, printable.Line(m.Waiting))
	}
	return fmt.Sprintf("%s is moving from pool %s to %s on %s.", what, from.Name, m.To, from.Peer)
}

func poolsAddCommand() *cobra.Command {
	return &cobra.Command{Use: "add NAME PEER DIRECTORY", Short: "Give a peer a pool on another disk", Args: cobra.ExactArgs(3),
		Long: `Makes a directory of a peer a pool. Mount its disk first, and list it in /etc/fstab with nofail. Give the pool the ` +
			`same name on each peer that is to have its volumes or their copies. A directory that has been a pool of that ` +
			`name is taken over with its volumes, and so is such a pool at the top of it. Above any other pool, no new one ` +
			`is made. For a pool that is being removed, this ends the removal.`,
		Example: `  rookery pools add big pi1 /mnt/big`,
		RunE: withClient(func(c *cobra.Command, client *adminapi.Client, args []string) error {
			name, peer := args[0], peerArgument(args[1])
			if args[2] == "" {
				return errors.New("the directory is empty: write its absolute path")
			}
			if err := changePool(c.Context(), client, peer, name, adminapi.PoolChange{Dir: args[2]}); err != nil {
				return fmt.Errorf("add pool %s to %s: %w", name, peer, err)
			}
			fmt.Fprintf(c.OutOrStdout(), "%s has the pool %s.\n", peer, name)
			return tellAdopted(c, client, peer, name)
		})}
}

// tellAdopted names the data that has come with a pool from an earlier installation.
func tellAdopted(c *cobra.Command, client *adminapi.Client, peer, name string) error {
	all, err := client.Pools(c.Context())
	if err != nil {
		return fmt.Errorf("list pools: %w", err)
	}
	p, err := poolOf(all, peer, name)
	var owners []string
	for _, former := range p.Former {
		if former.Current {
			owners = append(owners, printable.Line(former.String()))
		}
	}
	if slices.Sort(owners); len(owners) > 0 {
		_, err = fmt.Fprintf(c.OutOrStdout(), "It is in %s, and has data of:\n  %s\n`rookery compose up -d` offers that to its "+
			"project, and `rookery volumes kept` lists what no volume uses.\n", printable.Line(p.Dir), strings.Join(owners, "\n  "))
	}
	return err
}

func poolsRenameCommand() *cobra.Command {
	return &cobra.Command{Use: "rename NAME PEER NEW-NAME", Short: "Give a pool of a peer another name", Args: cobra.ExactArgs(3),
		Long: `Renames a pool, as after its disk has taken the place of another. No data moves and no pod restarts. ` +
			`Volumes and StorageClasses still ask for the names that they asked for.`,
		Example: `  rookery pools rename new pi1 big`,
		RunE: withClient(func(c *cobra.Command, client *adminapi.Client, args []string) error {
			name, peer := args[0], peerArgument(args[1])
			err := volume.ValidPool(args[2])
			if err == nil {
				err = changePool(c.Context(), client, peer, name, adminapi.PoolChange{Name: args[2]})
			}
			if err != nil {
				return fmt.Errorf("rename pool %s of %s: %w", name, peer, err)
			}
			_, err = fmt.Fprintf(c.OutOrStdout(), "%s has the pool %s.\n", peer, args[2])
			return err
		})}
}

// changePool first finds out whether the peer knows of pools.
func changePool(ctx context.Context, client *adminapi.Client, peer, name string, how adminapi.PoolChange) error {
	all, err := client.Pools(ctx)
	if err = cmp.Or(volume.ValidPool(name), err); err == nil {
		_, err = poolOf(all, peer, volume.DefaultPool)
	}
	if err != nil {
		return err
	}
	return client.ChangePool(ctx, peer, name, how)
}

var errNoPool = errors.New("`rookery pools` lists them, and `rookery pools add` adds one")

func poolOf(all []inventory.Pool, peer, name string) (inventory.Pool, error) {
	if !slices.ContainsFunc(all, func(p inventory.Pool) bool { return p.Peer == peer }) {
		return inventory.Pool{}, fmt.Errorf("there is no peer %s with volumes: `rookery peers` lists them", peer)
	}
	for _, p := range all {
		if p.Peer == peer && p.Name == "" {
			return p, fmt.Errorf("%s does not list its pools: %s", peer, printable.Line(p.Fault))
		} else if p.Peer == peer && p.Name == name {
			return p, nil
		}
	}
	return inventory.Pool{}, fmt.Errorf("%s has no pool %s: %w", peer, name, errNoPool)
}

func poolsRemoveCommand() *cobra.Command {
	c := &cobra.Command{Use: "remove NAME PEER", Aliases: []string{"rm"}, Short: "Empty a pool of a peer, and remove it",
		Args: cobra.ExactArgs(2),
		Long: `Moves all data of a pool into another pool of the same peer, and then removes it, so that its disk can be ` +
			`unmounted. Pods whose volumes move are restarted. The peer goes on by itself if the command is interrupted or ` +
			`reports an obstacle; "rookery pools add" ends that. The volumes still ask for the pool, and return if it is added again.`,
		Example: `  rookery pools remove big pi1 --to bigger
  rookery pools remove big pi1 --force`}
	var how adminapi.PoolChange
	c.Flags().StringVar(&how.Successor, "to", volume.DefaultPool, "the pool that gets the data")
	c.Flags().BoolVar(&how.Force, "force", false, "give up the data of a pool whose disk is missing or has failed")
	yes := c.Flags().BoolP("yes", "y", false, "with --force: do not ask")
	c.MarkFlagsMutuallyExclusive("to", "force")
	c.RunE = withClient(func(c *cobra.Command, client *adminapi.Client, args []string) error {
		name, peer := args[0], peerArgument(args[1])
		if how.Force {
			if err := confirmLoss(c, client, peer, name, *yes); err != nil {
				return err
			}
		}
		if err := changePool(c.Context(), client, peer, name, how); err != nil {
			return fmt.Errorf("remove pool %s from %s: %w", name, peer, err)
		}
		err := followMoves(c, client, func(all []inventory.Pool) (left []inventory.Pool, done bool, err error) {
			p, err := poolOf(all, peer, name)
			if errors.Is(err, errNoPool) {
				return nil, true, nil
			} else if why := cmp.Or(p.Fault, p.Stuck); err == nil && why != "" {
				err = errors.New(printable.Line(why))
			} else if err == nil && p.Successor == "" {
				return nil, true, errors.New("somebody has ended the removal")
			}
			return []inventory.Pool{p}, false, err
		})
		if err == nil {
			_, err = fmt.Fprintf(c.OutOrStdout(), "Pool %s is removed from %s.\n", name, peer)
		}
		return err
	})
	return c
}

// confirmLoss names the data of a pool, and asks whether it is to be given up.
func confirmLoss(c *cobra.Command, client *adminapi.Client, peer, name string, yes bool) error {
	all, err := client.Pools(c.Context())
	if err != nil {
		return fmt.Errorf("list pools: %w", err)
	}
	p, err := poolOf(all, peer, name)
	if err != nil {
		return err
	}
	if len(p.Data) > 0 {
		fmt.Fprintf(c.ErrOrStderr(), "Pool %s of %s has data of %s.\n", name, peer, printable.Line(strings.Join(slices.Compact(p.Data), ", ")))
	}
	return cli.Confirm(c, yes, "Local volumes in it, and all else without a copy elsewhere, will be lost to the cluster. Give it up?")
}
