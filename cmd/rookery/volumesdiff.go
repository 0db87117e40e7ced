package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume/files/fileops"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/kept"
)

func volumesDiffCommand() *cobra.Command {
	c := &cobra.Command{Use: "diff ID [PATH]", Short: "List the files that differ between kept data and its volume",
		Args: cobra.RangeArgs(1, 2),
		Long: `Compares data that "rookery volumes kept" lists with what its claims have now, by size,
time, owner and mode. First come the files that the volume lacks or has in an older
version, as after a failover. PATH is one of the claims, or a directory in it.
` + claimNames + `

  only-kept   the volume lacks it, or it was deleted there since
  newer       the kept version is the newer one
  unlike      the two differ in kind, or have one time and another size, owner or mode
  older       the volume has changed it since; the kept one may have lost writes all the same
  only-live   the kept data lacks it

"rookery volumes restore PATH --from kept/ID" takes one back.`,
		Example: `  rookery volumes diff 3f9a1c07be
  rookery volumes diff 3f9a1c07be ./data/photos -o json`}
	output := cli.OutputFlag(c)
	claimNamespaceFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		id := strings.TrimPrefix(args[0], fileops.KeptPrefix)
		items, path, err := keptToCompare(c, id, args[1:])
		if err != nil {
			return err
		}
		all, failed := compareKept(c, items, path)
		if len(all) == 0 {
			return failed
		}
		out := c.OutOrStdout()
		return errors.Join(failed, output.Print(out, all, func() error { return printDifferences(out, id, path, all) }))
	}
	return c
}

// keptDifference is how the kept data of one claim differs from it.
type keptDifference struct {
	Claim string `json:"claim"` // NAMESPACE/NAME
	Alias string `json:"alias,omitempty"`
	fileops.Difference
}

// keptToCompare returns the kept data with an ID; with an argument, that of its claim and the path in there.
func keptToCompare(c *cobra.Command, id string, only []string) (items []inventory.Kept, path string, _ error) {
	all, err := listKept(c, c.Flag("namespace").Value.String())
	if err == nil {
		items, _, err = kept.Find(all, id)
	}
	if err != nil || len(only) == 0 {
		return items, "", err
	}
	m, err := resolver{c, liveClaims}.resolve(only[0])
	if err != nil {
		return nil, "", err
	}
	if items = slices.DeleteFunc(items, func(k inventory.Kept) bool { return k.Claim != m.Key() }); len(items) == 0 {
		return nil, "", fmt.Errorf("the kept data %s has nothing of %s: `rookery volumes kept` lists its claims", id, shownKey(m.Key()))
	}
	return items, m.Path, nil
}

// compareKept returns the claims that could be compared, and why the others could not.
func compareKept(c *cobra.Command, items []inventory.Kept, path string) (all []keptDifference, failed error) {
	for _, k := range items {
		if d, err := differenceOf(c, k, path); err != nil {
			failed = errors.Join(failed, fmt.Errorf("compare %s: %w", keptOwner(k), err))
		} else {
			all = append(all, keptDifference{k.Claim, k.Alias, d})
		}
	}
	return all, failed
}

func differenceOf(c *cobra.Command, k inventory.Kept, path string) (d fileops.Difference, _ error) {
	namespace, name := claimref.Split(k.Claim, "")
	claims, err := liveClaims(c.Context(), namespace)
	if err == nil && !slices.ContainsFunc(claims, func(live alias.Claim) bool { return live.Key() == k.Claim }) {
		return d, fmt.Errorf("its claim does not exist: `rookery volumes restore %s` brings all of it back", k.ID)
	} else if err != nil {
		return d, err
	}
	file := alias.Match{Claim: alias.Claim{Namespace: namespace, Name: name}, Path: path}
	err = callPeer(c.Context(), http.MethodGet, fileRoute(file, fileops.Diff)+"&kept="+url.QueryEscape(k.ID), nil, &d)
	return d, err
}

// fewRows is how many files of a claim the table has of the states that come from the volume's own later writes.
const fewRows = 20

func printDifferences(out io.Writer, id, path string, all []keptDifference) error {
	if !slices.ContainsFunc(all, func(d keptDifference) bool { return len(d.Items) > 0 }) {
		_, err := fmt.Fprintf(out, "No file differs in %s.\n", comparedPaths(all, path))
		return err
	}
	w := tabwriter.NewWriter(out, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "STATE\tKEPT\tLIVE\tFILE")
	for _, state := range fileops.States() {
		for _, d := range all {
			d.printRows(w, state)
		}
	}
	fmt.Fprintf(w, "\nTo take one back:    rookery volumes restore FILE --from kept/%s\n", id)
	fmt.Fprintf(w, "To drop all of it:   rookery volumes discard %s\n", id)
	return w.Flush()
}

func comparedPaths(all []keptDifference, path string) string {
	var names []string
	for _, d := range all {
		names = append(names, printable.Line(alias.Quote(strings.TrimSuffix(d.name()+"/"+path, "/"))))
	}
	return strings.Join(names, " and ")
}

func (d keptDifference) name() string { return cmp.Or(d.Alias, d.Claim) }

func (d keptDifference) printRows(w io.Writer, state fileops.State) {
	rows := slices.DeleteFunc(slices.Clone(d.Items), func(c fileops.Change) bool { return c.State != state })
	if state == fileops.Older || state == fileops.OnlyLive {
		rows = rows[:min(len(rows), fewRows)]
	}
	for _, c := range rows {
		printRow(w, string(state), shownSide(c.Kept), shownSide(c.Live), alias.Quote(d.name()+"/"+c.Path))
	}
	if more := d.Counts[state] - len(rows); more > 0 {
		printRow(w, string(state), "", "", fmt.Sprintf("and %d more in %s: name a directory, or add -o json", more, d.name()))
	}
}

// shownSide is "" for nil.
func shownSide(s *fileops.Side) string {
	if s == nil {
		return ""
	}
	text := s.Modified.Local().Format(time.DateTime) + " " + units.BytesSize(float64(s.Size))
	if s.Kind == "directory" {
		text += fmt.Sprintf(" (files: %d)", s.Files)
	}
	return text
}
