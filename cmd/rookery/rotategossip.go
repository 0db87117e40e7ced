package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/cluster/gossipkey"
)

func rotateGossipCommand() *cobra.Command {
	return &cobra.Command{Use: "gossip", Short: "Exchange the key that encrypts gossip for a new one", Args: cobra.NoArgs,
		Long: `Gives every peer a new key for gossip, and then ends the old one. It takes some seconds, and
no peer loses sight of another. A peer that is off gets the key when it is back.

If a machine was stolen, do this last, or it gets the new key, too: first
` + "`rookery peers remove NAME`, then `rookery rotate ca`.",
		Example: "  rookery rotate gossip",
		RunE: withClient(func(c *cobra.Command, client *adminapi.Client, _ []string) error {
			ctx, cancel := context.WithTimeout(c.Context(), rotationPatience)
			defer cancel()
			if err := client.RotateGossipKey(ctx); err != nil {
				return fmt.Errorf("rotate the gossip key: %w", err)
			}
			return followGossipKey(ctx, client, c.OutOrStdout())
		})}
}

// followGossipKey waits until every living peer has dropped the old key.
func followGossipKey(ctx context.Context, client *adminapi.Client, out io.Writer) error {
	var last gossipkey.Progress
	for ctx.Err() == nil {
		now, err := client.GossipKey(ctx)
		switch {
		case err != nil && ctx.Err() == nil:
			return fmt.Errorf("the rotation of the gossip key continues in the background, but cannot be followed: %w", err)
		case err != nil:
		case now.Step == gossipkey.Done && len(now.Waits) == 0:
			text := "Gossip has a new key, and the old one has ended.\n"
			if len(now.Off) > 0 {
				text += "These peers are off, and get the new key when they are back: " + strings.Join(now.Off, ", ") + "\n"
			}
			_, err := io.WriteString(out, text)
			return err
		default:
			last = now
		}
		select {
		case <-ctx.Done():
		case <-time.After(500 * time.Millisecond):
		}
	}
	if len(last.Waits) > 0 {
		return fmt.Errorf("the gossip key is not rotated yet, and the rotation continues in the background: "+
			"it waits for %s; see `rookery status`",
			strings.Join(last.Waits, ", "))
	}
	return errors.New("the gossip key is not rotated yet, " +
		"and the rotation continues in the background as soon as there is a leader; see `rookery status`")
}
