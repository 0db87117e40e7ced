// Package bundlecmd is the half of `rookery bundle` that renders: it finds the files and images to pack, and hands a
// bundle's files to their Source. Only cmd/rookery runs these commands; package bundlerequest defines its requests.
package bundlecmd

import (
	"encoding/json"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/cmd/internal/bundlerequest"
)

// Command takes the step that its standard input asks for.
func Command() *cobra.Command {
	return &cobra.Command{Use: bundlerequest.Role, RunE: func(c *cobra.Command, _ []string) error {
		var r bundlerequest.Request
		if err := json.NewDecoder(c.InOrStdin()).Decode(&r); err != nil {
			return fmt.Errorf("read the request: %w", err)
		}
		dir, err := os.MkdirTemp("", "rookery-bundle-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		if r.Step != bundlerequest.Pack {
			return atSite(c.Context(), r, dir, c.OutOrStdout())
		}
		packed, err := pack(c.Context(), r, dir)
		if err != nil {
			return err
		}
		return json.NewEncoder(c.OutOrStdout()).Encode(packed)
	}}
}
