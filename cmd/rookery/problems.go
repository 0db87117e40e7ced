package main

import (
	"cmp"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

func problemsCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "problems", Short: "What was wrong in the last six weeks, the oldest first",
		Example: "  rookery problems\n  rookery problems -o yaml",
	}
	c.RunE = showing(cli.OutputFlag(c).WithJSONFlag(c), "ask for the problems", (*adminapi.Client).ProblemHistory, printHistory)
	cli.AddList(c)
	return c
}

func printHistory(out io.Writer, all []adminwire.Problem) error {
	if len(all) == 0 {
		_, err := fmt.Fprintln(out, "No problem has lasted long enough to be remembered. `rookery status` shows what is wrong now.")
		return err
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "BEGAN\tLASTED\tSEVERITY\tWHAT")
	for _, p := range all {
		lasted := "still"
		if !p.Ended.IsZero() {
			lasted = duration.HumanDuration(max(p.Ended.Sub(p.Since), 0))
		}
		what := cmp.Or(p.Story, p.What)
		if p.Cause != "" {
			what = "as a result: " + what
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", p.Since.Local().Format(time.DateTime), lasted, printable.Line(p.Severity), printable.Line(what))
	}
	return table.Flush()
}
