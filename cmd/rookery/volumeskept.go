package main

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/control/checkpoint/restorepoint"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/kept"
)

func volumesKeptCommand() *cobra.Command {
	c := &cobra.Command{Use: "kept", Short: "List data that belongs to no volume, and can be brought back",
		Args: cobra.NoArgs,
		Long: `Lists the data of deleted claims, and data that a volume went on without when its
peer was lost. "rookery volumes diff ID" lists the files that differ, "rookery volumes
restore ID" brings all of it back, "rookery volumes discard ID" deletes it.
Data with the reason "unsynced" is left from the failover of a synchronous volume.
The volume has all of it that was synced.`,
		Example: `  rookery volumes kept
  rookery volumes kept -n shop -o yaml`}
	output, namespaces := cli.OutputFlag(c).WithJSONFlag(c), cli.NamespaceFilter(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		all, err := listKept(c, namespaces.Only())
		if err != nil {
			return err
		}
		all = keptIn(namespaces, all)
		return output.Print(c.OutOrStdout(), all, func() error {
			if len(all) == 0 && namespaces.Only() != "" {
				_, err := fmt.Fprintf(c.OutOrStdout(), "No data of namespace %s is kept.\n", namespaces.Only())
				return err
			}
			return printKept(c.OutOrStdout(), all)
		})
	}
	cli.AddList(c)
	return c
}

// listKept returns the kept data, and warns of the peers that did not say what they keep.
func listKept(c *cobra.Command, namespace string) ([]inventory.Kept, error) {
	var data inventory.KeptData
	if err := listAllOrOwn(c, "kept", namespace, &data); err != nil {
		return nil, fmt.Errorf("list kept data: %w", err)
	}
	tellUnasked(c, data)
	return data.Items, nil
}

func tellUnasked(c *cobra.Command, data inventory.KeptData) {
	for _, peer := range slices.Sorted(maps.Keys(data.Unasked)) {
		fmt.Fprintf(c.ErrOrStderr(), "The kept data on %s cannot be listed, and may be newer: %s.\n", peer, data.Unasked[peer])
	}
}

func keptIn(namespaces *cli.Namespaces, all []inventory.Kept) []inventory.Kept {
	return slices.DeleteFunc(all, func(k inventory.Kept) bool { return !hasClaim(namespaces, k.Claim) })
}

func printKept(out io.Writer, items []inventory.Kept) error {
	if len(items) == 0 {
		_, err := fmt.Fprintln(out, "No data is kept.")
		return err
	}
	w := tabwriter.NewWriter(out, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "ID\tCLAIM\tREASON\tAS OF\tKEPT FOR\tSIZE\tPEERS")
	for _, k := range items {
		left, size := "ever", ""
		if k.Left >= 0 {
			left = ago(k.Left) + " more"
		}
		if k.Bytes > 0 {
			size = units.BytesSize(float64(k.Bytes))
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", k.ID, keptOwner(k), k.Reason, k.AsOf(), left,
			orDash(size), strings.Join(k.Peers, ","))
	}
	return w.Flush()
}

func keptOwner(k inventory.Kept) string { return printable.Line(k.Owner()) }

func volumesDiscardCommand() *cobra.Command {
	var yes bool
	c := &cobra.Command{Use: "discard ID", Short: "Delete kept data for good", Args: cobra.ExactArgs(1),
		Long:    `Deletes data that "rookery volumes kept" lists, on all peers that live. It shows the data, and asks.`,
		Example: `  rookery volumes discard 3f9a1c07be`,
		RunE: withClient(func(c *cobra.Command, client *adminapi.Client, args []string) error {
			args[0] = strings.TrimPrefix(args[0], restorepoint.Kept+"/")
			var data inventory.KeptData // only administrators may discard, so others get their refusal here
			if err := callPeer(c.Context(), http.MethodGet, "kept", nil, &data); err != nil {
				return fmt.Errorf("delete kept data: %w", err)
			}
			tellUnasked(c, data)
			items, _, err := kept.Find(data.Items, args[0])
			if err != nil {
				return err
			}
			if err := printKept(c.OutOrStdout(), items); err != nil {
				return err
			}
			if err := cli.Confirm(c, yes, "Delete this for good?"); err != nil {
				return err
			}
			if err := client.Discard(c.Context(), args[0]); err != nil {
				return fmt.Errorf("delete kept data: %w", err)
			}
			fmt.Fprintf(c.OutOrStdout(), "It is deleted on %s.\n", strings.Join(items[0].Peers, " and "))
			return nil
		})}
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	return c
}
