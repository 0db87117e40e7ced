package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
)

func rotateCommand() *cobra.Command {
	root := &cobra.Command{Use: "rotate", Short: "Exchange keys of the cluster for new ones",
		Example: "  rookery rotate secrets\n  rookery rotate ca --keep-old 30d"}
	root.AddCommand(&cobra.Command{Use: "secrets", Short: "Encrypt all Secrets with a new key", Args: cobra.NoArgs,
		Long: `Makes a new key on every peer, and encrypts all Secrets with it. The old key is deleted ten
minutes later. Backups that do not have the keys in them, and were made before, need a copy of
the file of keys from before.`,
		Example: "  rookery rotate secrets",
		RunE: withClient(func(c *cobra.Command, client *adminapi.Client, _ []string) error {
			ctx, cancel := context.WithTimeout(c.Context(), rotationPatience)
			defer cancel()
			return rotateSecrets(ctx, client, c.OutOrStdout())
		})}, rotateCACommand(), rotateLANCACommand(), rotateGossipCommand())
	return root
}

// rotationPatience is how long rotations are waited for; they go on afterwards.
const rotationPatience = 5 * time.Minute

func rotateSecrets(ctx context.Context, client *adminapi.Client, out io.Writer) error {
	before, err := client.SecretsKey(ctx)
	if err == nil {
		err = client.RotateSecretsKey(ctx)
	}
	if err != nil {
		return fmt.Errorf("rotate the key of Secrets: %w", err)
	}
	for {
		now, err := client.SecretsKey(ctx)
		switch {
		case err != nil && ctx.Err() == nil:
			return fmt.Errorf("rotate the key of Secrets: %w", err)
		case err == nil && !now.Waits && now.Key != before.Key && now.Left == 0:
			_, err := fmt.Fprintf(out, "All Secrets are encrypted with the new key %s.\nIf you keep a copy of the keys, make a new one: rookery backup keys\n", now.Key)
			if err != nil {
				return err
			}
			peers, err := client.Peers(ctx)
			if err != nil {
				return fmt.Errorf("the key is rotated, but it is not known which peers have it: %w", err)
			}
			_, err = io.WriteString(out, withoutKey(peers))
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the key of Secrets is not rotated yet, and the rotation continues: " +
				"a running peer lacks the old or the new one, or there is no leader; see `rookery status` and the leader's log")
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// withoutKey names the peers that have missed a rotation of the key of Secrets, and warns if one machine alone has it.
func withoutKey(peers []adminapi.PeerInfo) string {
	var have, off []string
	for _, p := range peers {
		switch {
		case p.Witness: // it has no keys
		case p.State == adminapi.Alive:
			have = append(have, p.Name)
		default:
			off = append(off, p.Name)
		}
	}
	if len(off) == 0 {
		return ""
	}
	text := fmt.Sprintf("These peers are off, and get the new key when they are back: %s\n", strings.Join(off, ", "))
	if len(have) == 1 {
		text += fmt.Sprintf("Until then ONLY %s HAS THE KEY, and all Secrets are lost with it: make that copy now.\n", have[0])
	}
	return text
}
