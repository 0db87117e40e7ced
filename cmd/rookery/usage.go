package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// sparkWidth is how many characters a sparkline has at most: an hour each for a day.
const sparkWidth = 24

func usageCommand() *cobra.Command {
	var q adminapi.UsageQuery
	c := &cobra.Command{
		Use: "usage [nodes|workloads|volumes]", Short: "A day of processor, memory and disk use", Args: cobra.MaximumNArgs(1),
		ValidArgs: []string{adminapi.UsageOfNodes, adminapi.UsageOfWorkloads, adminapi.UsageOfVolumes},
		Long: `Shows what nodes, workloads and claims use now, and their mean, peak and course over the last day.
A workload is the sum of its pods on all peers. Each peer takes a sample a minute and keeps them in
memory. One other peer mirrors them: they are lost if both daemons restart.`,
		Example: "  rookery usage\n  rookery usage workloads -n shop --since 6h",
	}
	output, namespaces := cli.OutputFlag(c).WithJSONFlag(c), cli.NamespaceFilter(c)
	c.Flags().Var(cli.Duration(&q.Since, adminapi.UsageKept), "since", "how far back, such as 6h")
	c.RunE = func(c *cobra.Command, args []string) error {
		if q.Since < time.Minute || q.Since > adminapi.UsageKept {
			return fmt.Errorf("--since %s: it has to be from 1m to 24h, for which usage is kept", shortDuration(q.Since))
		}
		if q.Namespace = namespaces.Only(); len(args) > 0 {
			q.Of = args[0]
		}
		if !output.Structured() {
			q.Step = q.Since / sparkWidth
		}
		client, err := dial()
		if err != nil {
			return err
		}
		u, err := client.Usage(c.Context(), q)
		if err != nil {
			return fmt.Errorf("ask for the usage: %w", err)
		}
		return output.Print(c.OutOrStdout(), u, func() error {
			defer printSilent(c.ErrOrStderr(), u.Missing)
			return printUsage(c.OutOrStdout(), u, q)
		})
	}
	return c
}

func printSilent(out io.Writer, all []adminapi.Silent) {
	for _, s := range all {
		fmt.Fprintln(out, printable.Line("The part of "+s.Peer+" may be missing: "+s.Why))
	}
}

func printUsage(out io.Writer, u adminapi.Usage, q adminapi.UsageQuery) error {
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	course := "LAST " + strings.ToUpper(shortDuration(q.Since))
	table := func(of, header string, all []adminapi.Series, rows func(adminapi.Series)) {
		switch {
		case q.Of != "" && q.Of != of:
		case len(all) == 0:
			fmt.Fprintf(w, "No %s were measured.\n", of)
		default:
			fmt.Fprintf(w, "%s\t\tNOW\tMEAN\tPEAK\tOF\t%s\n", header, course)
			for _, s := range all {
				rows(s)
			}
		}
		if q.Of == "" && of != adminapi.UsageOfVolumes {
			fmt.Fprintln(w)
		}
	}
	table(adminapi.UsageOfNodes, "NODE", u.Nodes, func(s adminapi.Series) { printSeries(w, printable.Line(s.Name), s) })
	table(adminapi.UsageOfWorkloads, "NAMESPACE\tWORKLOAD", u.Workloads, func(s adminapi.Series) {
		printSeries(w, printable.Line(s.Namespace)+"\t"+printable.Line(strings.ToLower(s.Kind)+"/"+s.Name), s)
	})
	table(adminapi.UsageOfVolumes, "NAMESPACE\tCLAIM", u.Volumes, func(s adminapi.Series) {
		printSeries(w, printable.Line(s.Namespace)+"\t"+printable.Line(s.Name), s)
	})
	return w.Flush()
}

// printSeries prints a row for each metric, the first with the columns that name the series.
func printSeries(w io.Writer, name string, s adminapi.Series) {
	row := func(what string, m *adminapi.Metric, format func(float32) string) {
		if m == nil {
			return
		}
		now, of := "-", "-"
		if m.Now != nil {
			now = format(*m.Now)
		}
		if m.Capacity > 0 {
			of = format(m.Capacity)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", name, what, now, format(m.Mean), format(m.Peak), of, sparkline(m.Values))
		name = strings.Repeat("\t", strings.Count(name, "\t"))
	}
	row("cpu", s.CPU, func(cores float32) string { return fmt.Sprintf("%.0fm", cores*1000) })
	row("memory", s.Memory, binarySize)
	row("disk", s.Disk, binarySize)
}

func binarySize(bytes float32) string { return units.BytesSize(float64(bytes)) }

// sparkline draws values from zero to the largest of them; a dot is a time without one.
func sparkline(values []*float32) string {
	bars, top := []rune("▁▂▃▄▅▆▇█"), float32(0)
	for _, v := range values {
		if v != nil {
			top = max(top, *v)
		}
	}
	line := slices.Repeat([]rune{'·'}, len(values))
	for i, v := range values {
		if v != nil {
			line[i] = bars[int(max(*v, 0)/cmp.Or(top, 1)*float32(len(bars)-1)+0.5)]
		}
	}
	return string(line)
}

// shortDuration is d without its units that are zero: 6h, 1h30m.
func shortDuration(d time.Duration) string {
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String())
}
