package main

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

func volumesScrubCommand() *cobra.Command {
	c := &cobra.Command{Use: "scrub", Short: "Read all replicated volumes and copies, and mend damaged files",
		Long: `Has every peer read its replicated volumes, copies and snapshots at full speed, and replace damaged blocks by ` +
			`those of another peer. It waits for all peers, and fails if damage is left or a peer could not read all. ` +
			`The peers go on if it is interrupted. They do the same by themselves once a week, slowly.`,
		Example: `  rookery volumes scrub`}
	output := cli.OutputFlag(c)
	c.RunE = withClient(func(c *cobra.Command, client *adminapi.Client, _ []string) error {
		all, err := client.Scrub(c.Context())
		if err != nil {
			return fmt.Errorf("scrub volumes: %w", err)
		}
		text, left := describeScrubs(all)
		return errors.Join(left, output.Print(c.OutOrStdout(), all, func() error {
			_, err := io.WriteString(c.OutOrStdout(), text)
			return err
		}))
	})
	return c
}

// describeScrubs says what is well, and as an error what is not.
func describeScrubs(all []inventory.Scrub) (text string, left error) {
	for _, s := range all {
		if s.Failed != "" {
			left = errors.Join(left, fmt.Errorf("%s did not finish the scrub: %s", s.Peer, s.Failed))
		} else {
			text += fmt.Sprintf("%s: %d read, %d damaged\n", s.Peer, s.Volumes, len(s.Damage))
		}
		for _, d := range s.Damage {
			if d.Unmended == "" {
				text += fmt.Sprintf("  %s is mended: %s\n", shownKey(d.Claim), d.Files)
			} else {
				left = errors.Join(left, fmt.Errorf("%s on %s still has damaged files: %s (%s). `rookery status` says what to do",
					shownKey(d.Claim), s.Peer, d.Files, d.Unmended))
			}
		}
	}
	return text, left
}
