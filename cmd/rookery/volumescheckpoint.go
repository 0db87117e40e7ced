package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/checkpoint"
	"github.com/rundigitalplatform/rookery/checkpoint/undo"
	"github.com/rundigitalplatform/rookery/cmd/rookery/cli"
)

// restoreCheckpoint is `volumes restore checkpoint/NAME`. It only shows and asks; the leader does the work.
func restoreCheckpoint(c *cobra.Command, name, only string, yes bool, timeout time.Duration) error {
	if only == "" {
		return errors.New("name the claim that is to go back with --claim: `rookery get checkpoints -A` lists the claims")
	}
	namespace, claim, err := claimArgument(c, only)
	if err != nil {
		return err
	}
	config, err := clientConfig()
	if err != nil {
		return err
	}
	client, err := undo.NewClient(config)
	if err != nil {
		return err
	}
	cp, part, err := client.PreviewData(c.Context(), checkpoint.Ref{Namespace: namespace, Name: name}, claim)
	if err != nil {
		return err
	}
	out, taken := c.OutOrStdout(), cp.Status.TakenAt.Time
	for _, claim := range part.Claims {
		fmt.Fprintf(out, "Claim %s/%s goes back to %s, and loses the writes of the last %s.\n",
			namespace, claim, taken.Local().Format(time.DateTime), ago(time.Since(taken)))
	}
	fmt.Fprintln(out, "The pods that use the data are restarted in their present version. What is replaced is kept.")
	if err := cli.Confirm(c, yes, "Go back to the checkpoint?"); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context(), timeout)
	defer cancel()
	kept, err := client.Checkpoints.RestoreData(ctx, cp.Ref(), part.Claims)
	if ctx.Err() != nil && err != nil {
		return fmt.Errorf("%w. The restore goes on without this command: see `rookery status`", err)
	} else if err != nil {
		return err
	}
	fmt.Fprintln(out, "The data is back, and the pods start.")
	for _, id := range kept {
		fmt.Fprintf(out, "`rookery volumes restore %s` brings back what was replaced.\n", id)
	}
	return nil
}
