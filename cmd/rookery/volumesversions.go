package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/control/checkpoint/restorepoint"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume/files/fileops"
)

// beside says how to get at a file of the restore points whose files cannot be read in place.
const beside = "Backups are not searched, and kept data only for administrators: restore one with --as, and copy the file from there"

func fileRoute(file alias.Match, op fileops.Op) string {
	return inNamespace(file.Namespace, "files", file.Name) + "?" + url.Values{"op": {string(op)}, "path": {file.Path}}.Encode()
}

// shownFile works as an argument in any directory.
func shownFile(file alias.Match) string {
	return printable.Line(alias.Quote(cmp.Or(askAliases(file.Key())[file.Key()], file.Key()) + "/" + file.Path))
}

// fileHistory warns of the restore points that cannot be read.
func fileHistory(c *cobra.Command, file alias.Match) (h fileops.History, _ error) {
	if err := callPeer(c.Context(), http.MethodGet, fileRoute(file, fileops.Versions), nil, &h); err != nil {
		return h, fmt.Errorf("list the versions of %s: %w", shownFile(file), err)
	}
	for _, v := range slices.Concat(h.Items, h.Kept) {
		if v.Error != "" {
			fmt.Fprintln(c.ErrOrStderr(), printable.Line("Warning: "+v.Point+" cannot be read: "+v.Error))
		}
	}
	return h, nil
}

func listVersions(c *cobra.Command, output *cli.Output, file alias.Match) error {
	h, err := fileHistory(c, file)
	if err != nil {
		return err
	}
	h.Items = slices.DeleteFunc(append(h.Items, h.Kept...), func(v fileops.Version) bool { return !v.Differs })
	slices.SortStableFunc(h.Items, func(a, b fileops.Version) int { return b.At.Compare(a.At) })
	return output.Print(c.OutOrStdout(), h.Items, func() error { return printVersions(c.OutOrStdout(), h, shownFile(file)) })
}

func printVersions(out io.Writer, h fileops.History, name string) error {
	if len(h.Items) == 0 && h.Present.Kind == "" {
		return fmt.Errorf("%s does not exist, and no snapshot has it. %s", name, beside)
	} else if len(h.Items) == 0 {
		_, err := fmt.Fprintf(out, "No snapshot has another version of %s. %s.\n", name, beside)
		return err
	}
	w := tabwriter.NewWriter(out, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "TIME\tMODIFIED\tSIZE\tPOINT")
	row := func(at string, f fileops.File, point string) {
		if f.Kind == "" {
			printRow(w, at, "deleted", "", point)
			return
		}
		printRow(w, at, f.Modified.Local().Format(time.DateTime), units.BytesSize(float64(f.Size)), point)
	}
	row("now", h.Present, "")
	for _, v := range h.Items {
		row(v.At.Local().Format(time.DateTime), v.File, v.Point)
	}
	return w.Flush()
}

// chooseVersion takes the point of a request, the newest up to its time, or else the newest that differs. Kept data
// is taken only by name.
func chooseVersion(h fileops.History, r restorepoint.Request) (none fileops.Version, _ error) {
	if r.Point != "" {
		h.Items = slices.Concat(h.Items, h.Kept)
	}
	differing := slices.IndexFunc(h.Kept, func(v fileops.Version) bool { return v.Differs })
	i := slices.IndexFunc(h.Items, func(v fileops.Version) bool {
		switch {
		case r.Point != "":
			return r.Point == v.Point || r.Point == v.Snapshot || r.Point == restorepoint.Snapshot+"/"+v.Snapshot ||
				fileops.KeptPrefix+r.Point == v.Point
		case !r.At.IsZero():
			return !v.At.After(r.At)
		}
		return v.Differs || v.Error != "" // an older one is not taken unseen
	})
	switch {
	case i < 0 && r.Point != "":
		return none, fmt.Errorf("its volume has no snapshot, checkpoint or kept data %q. %s", r.Point, beside)
	case i < 0 && !r.At.IsZero():
		return none, errors.New("its volume has no snapshot that old. " + beside)
	case i < 0 && differing >= 0:
		return none, errors.New("only kept data has another version of it: add --from " + h.Kept[differing].Point)
	case i < 0:
		return none, errors.New("no snapshot has another version of it. " + beside)
	case h.Items[i].Error != "":
		return none, fmt.Errorf("%s cannot be read. Choose another with --from", h.Items[i].Point)
	case h.Items[i].File.Kind == "":
		return none, fmt.Errorf("it did not exist on %s, in %s", h.Items[i].At.Local().Format(time.DateTime), h.Items[i].Point)
	}
	return h.Items[i], nil
}

// restoreFile brings back one file or directory, and stops nothing.
func (f *restoreFlags) restoreFile(file alias.Match, request restorepoint.Request) error {
	c, name := f.command, shownFile(file)
	if f.as != "" || f.detach {
		return fmt.Errorf("--as and --detach are for all of a claim, and %s is a part of one", name)
	}
	h, err := fileHistory(c, file)
	if err != nil {
		return err
	}
	v, err := chooseVersion(h, request)
	if err != nil {
		return fmt.Errorf("%s is not restored: %w\n`rookery volumes points %[1]s` lists its versions", name, err)
	}
	out, replaces := c.OutOrStdout(), h.Present.Kind != ""
	fmt.Fprintf(out, "%s goes back to %s (%s ago, %s), from %s. Nothing stops.\n", name, v.At.Local().Format(time.DateTime),
		ago(max(time.Since(v.At), 0)), units.BytesSize(float64(v.File.Size)), printable.Line(v.Point))
	if h.Present.Kind == "directory" {
		fmt.Fprintln(out, "Files that were added to it since are removed.")
	}
	if replaces {
		fmt.Fprintln(out, "The present version is kept for two days. A service that has it open, as a database does, has to be stopped first.")
	}
	if f.dryRun {
		return nil
	}
	if err := cli.Confirm(c, f.yes || !replaces, "Go back to that version?"); err != nil {
		return err
	}
	ctx, cancel := f.limited()
	defer cancel()
	var restored fileops.File
	if err := callPeer(ctx, http.MethodPost, fileRoute(file, fileops.Restore)+"&from="+url.QueryEscape(v.Snapshot), nil, &restored); err != nil {
		return fmt.Errorf("restore %s: %w", name, err)
	}
	if fmt.Fprintln(out, "It is restored."); restored.Kept != "" {
		fmt.Fprintf(out, "`rookery volumes restore %s --from snapshot/%s` brings back what was replaced.\n", name, restored.Kept)
	}
	return nil
}
