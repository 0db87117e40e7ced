package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"text/tabwriter"
	"time"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume/operation"
)

func operationsCommand() *cobra.Command {
	c := &cobra.Command{Use: "operations", Aliases: []string{"operation"}, Args: cobra.NoArgs,
		Short: "List moves, restores, drains and other long operations",
		Long: `Lists the moves, promotions, restores, undos of data, drains, rebalancings, imports and
changes of live folders that are under way or have ended within a day. Each locks its
claims. Users who are no administrators see their own. USER is empty for those that
Rookery has begun for an object of the API or for one peer.`,
		Example: `  rookery operations
  rookery operations wait 7be01c55d2
  rookery operations cancel 7be01c55d2`}
	output := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		var all []operation.Status
		if err := callPeer(c.Context(), http.MethodGet, operationsRoute, nil, &all); err != nil {
			return err
		}
		return output.Print(c.OutOrStdout(), all, func() error { return printOperations(c.OutOrStdout(), all) })
	}
	cli.AddList(c)
	c.AddCommand(&cobra.Command{Use: "wait ID", Short: "Show the steps of an operation until it ends", Args: cobra.ExactArgs(1),
		Long:    `It fails if the operation does. Ctrl-C leaves the operation running.`,
		Example: `  rookery operations wait 7be01c55d2`,
		RunE: func(c *cobra.Command, args []string) error {
			return newFollower(c, args[0]).result(c.Context())
		},
	}, &cobra.Command{Use: "cancel ID", Short: "Call off what is left of an operation", Args: cobra.ExactArgs(1),
		Long:    `It waits until the operation has ended, and says how far that got. Some cannot be cancelled, such as an undo of data.`,
		Example: `  rookery operations cancel 7be01c55d2`,
		RunE: func(c *cobra.Command, args []string) error {
			f := newFollower(c, args[0])
			if err := f.cancel(c.Context()); err != nil {
				return err
			}
			op, err := f.follow(c.Context())
			if err == nil && op.Error == "" {
				return errors.New("it was too late: the operation is done")
			} else if err == nil {
				fmt.Fprintln(c.OutOrStdout(), "The operation has ended:", printable.Text(op.Error))
			}
			return err
		},
	})
	return c
}

func printOperations(out io.Writer, all []operation.Status) error {
	if len(all) == 0 {
		_, err := fmt.Fprintln(out, "No operation is under way, or has ended within a day.")
		return err
	}
	w := tabwriter.NewWriter(out, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "ID\tSTATE\tAGE\tUSER\tOPERATION\tNOW")
	for _, op := range all {
		state, now := "running", op.Waiting
		switch {
		case op.Ended != nil && op.Error == "":
			state = "done"
		case op.Ended != nil && op.Cancelled:
			state = "cancelled"
		case op.Ended != nil:
			state, now = "failed", op.Error
		case op.Cancelled:
			state = "cancelling"
		case op.Reading != nil:
			now = op.Reading.Label + ": " + units.BytesSize(float64(op.Reading.Bytes))
		case now == "" && len(op.Lines) > 0:
			now = op.Lines[len(op.Lines)-1]
		}
		printRow(w, op.ID, state, ago(max(time.Since(op.Started), 0)), op.User, printable.Short(op.Title, 70), printable.Short(now, 100))
	}
	return w.Flush()
}
