package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

// manCommand writes the manual pages, one for each command; `make packages` calls it. Their date is SOURCE_DATE_EPOCH, or today.
func manCommand() *cobra.Command {
	return cli.Local(&cobra.Command{
		Use: "man DIRECTORY", Short: "Write the manual pages", Hidden: true, Args: cobra.ExactArgs(1),
		Example: "  rookery man ./man8",
		RunE: func(c *cobra.Command, args []string) error {
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return fmt.Errorf("write the manual pages: %w", err)
			}
			c.Root().DisableAutoGenTag = true
			if err := doc.GenManTree(c.Root(), &doc.GenManHeader{Section: "8", Source: "Rookery", Manual: "Rookery"}, args[0]); err != nil {
				return fmt.Errorf("write the manual pages: %w", err)
			}
			return nil
		},
	})
}
