package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/peer/admin"
)

func volumesKeptCommand() *cobra.Command {
	var asJSON bool
	c := &cobra.Command{Use: "kept", Short: "List data that belongs to no volume, and can be brought back", Args: cobra.NoArgs,
		Long: `Lists the data of deleted claims, and data that a volume went on without when its
peer was lost. "rookery volumes restore ID" brings it back, "rookery volumes
discard ID" deletes it.`,
		RunE: func(c *cobra.Command, _ []string) error {
			client, err := dial()
			if err != nil {
				return err
			}
			kept, err := client.Kept(c.Context())
			if err != nil {
				return fmt.Errorf("list kept data: %w", err)
			}
			warnOfUnasked(c.ErrOrStderr(), kept)
			if asJSON {
				return json.NewEncoder(c.OutOrStdout()).Encode(kept.Items)
			}
			return printKept(c.OutOrStdout(), kept)
		}}
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return c
}

func warnOfUnasked(out io.Writer, kept admin.KeptData) {
	for _, peer := range slices.Sorted(maps.Keys(kept.Unasked)) {
		fmt.Fprintf(out, "What %s keeps is not known, and may be newer: %s.\n", peer, kept.Unasked[peer])
	}
}

func printKept(out io.Writer, kept admin.KeptData) error {
	if len(kept.Items) == 0 {
		_, err := fmt.Fprintln(out, "No data is kept.")
		return err
	}
	w := tabwriter.NewWriter(out, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "ID\tCLAIM\tREASON\tAS OF\tKEPT FOR\tSIZE\tPEERS")
	for _, k := range kept.Items {
		left, size := "ever", ""
		if k.Left >= 0 {
			left = ago(k.Left) + " more"
		}
		if k.Bytes > 0 {
			size = units.BytesSize(float64(k.Bytes))
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", k.ID, claimOrName(k), k.Reason, asOf(k), left, orDash(size), strings.Join(k.Peers, ","))
	}
	return w.Flush()
}

// asOf is the time of kept data, by the clock of the peer that had it.
func asOf(k admin.Kept) string { return cmp.Or(k.At, &k.Since).Local().Format(time.DateTime) }

func claimOrName(k admin.Kept) string {
	if k.Claim == "" {
		return "(" + k.Name + ")"
	}
	return k.Claim
}

// keptByID returns the kept data with an ID, and all other.
func keptByID(ctx context.Context, client *admin.Client, id string, errOut io.Writer) (items, others []admin.Kept, err error) {
	kept, err := client.Kept(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("list kept data: %w", err)
	}
	warnOfUnasked(errOut, kept)
	var ids []string
	for _, k := range kept.Items {
		if k.Claim == id || strings.HasSuffix(k.Claim, "/"+id) {
			ids = append(ids, k.ID)
		}
		if k.ID == id {
			items = append(items, k)
		} else {
			others = append(others, k)
		}
	}
	switch {
	case len(items) > 0:
		return items, others, nil
	case len(ids) > 0:
		return nil, nil, fmt.Errorf("%s is a claim: name its kept data by the ID, %s", id, strings.Join(ids, " or "))
	}
	return nil, nil, fmt.Errorf("there is no kept data with the ID %q: `rookery volumes kept` lists it", id)
}

func volumesDiscardCommand() *cobra.Command {
	var yes bool
	c := &cobra.Command{Use: "discard ID", Short: "Delete kept data for good", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			client, err := dial()
			if err != nil {
				return err
			}
			items, _, err := keptByID(c.Context(), client, args[0], c.ErrOrStderr())
			if err != nil {
				return err
			}
			if err := printKept(c.OutOrStdout(), admin.KeptData{Items: items}); err != nil {
				return err
			}
			if err := confirm(c, yes, "Delete this for good?"); err != nil {
				return err
			}
			if err := client.Discard(c.Context(), args[0]); err != nil {
				return fmt.Errorf("delete kept data: %w", err)
			}
			fmt.Fprintf(c.OutOrStdout(), "It is deleted on %s.\n", strings.Join(items[0].Peers, " and "))
			return nil
		}}
	c.Flags().BoolVar(&yes, "yes", false, "do not ask")
	return c
}
