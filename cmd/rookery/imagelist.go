package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

func imageListCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "list", Short: "Show which images are on which peers, where they are missing, and who uses them",
		Example: "  rookery image list\n  # With digests\n  rookery image list -o yaml",
	}
	c.RunE = showing(cli.OutputFlag(c).WithJSONFlag(c), "list images", (*adminapi.Client).Images, printImages)
	return c
}

// printImages prints a table, and below it why images are missing.
func printImages(out io.Writer, list adminapi.ImageList) error {
	cell := func(items []string) string { return cmp.Or(printable.Line(strings.Join(items, ",")), "-") }
	w := tabwriter.NewWriter(out, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "IMAGE\tID\tSIZE\tON\tMISSING ON\tUSED BY")
	var notes []string
	for _, image := range list.Images {
		title, id, size := cell(image.Titles()), "-", "-"
		if image.ID != "" {
			id, size = fmt.Sprintf("%.12s", strings.TrimPrefix(image.ID, "sha256:")), units.BytesSize(float64(image.Size))
		}
		var users []string
		for _, use := range image.Uses {
			users = append(users, use.Workload)
		}
		missing := slices.Sorted(maps.Keys(image.Missing))
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", title, printable.Line(id), size, cell(image.Peers), cell(missing), cell(slices.Compact(users)))
		for _, peer := range missing {
			notes = append(notes, fmt.Sprintf("%s is not on %s: %s", title, peer, image.Missing[peer]))
		}
	}
	for _, peer := range slices.Sorted(maps.Keys(list.Silent)) {
		notes = append(notes, fmt.Sprintf("The images of %s are not shown: %s", peer, list.Silent[peer]))
	}
	for _, n := range list.Newer {
		tagged, _, _ := strings.Cut(n.Ref, "@")
		notes = append(notes, fmt.Sprintf("%s of %s has a newer image, %.19s: %s",
			tagged, n.Workload, n.Digest, cmp.Or(n.Waits, "annotate it with rookery.io/image-updates to take that")))
	}
	if len(notes) > 0 {
		fmt.Fprintln(w)
	}
	for _, note := range slices.Compact(notes) {
		fmt.Fprintln(w, printable.Line(note))
	}
	return w.Flush()
}
