package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/alert"
	"github.com/rundigitalplatform/rookery/admin/alert/notify"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

const noAlerts = "no receiver is set. Write the settings as docs/guides/alerts.md shows, then: " +
	"rookery -n " + notify.Namespace + " create configmap " + notify.Name + " --from-file=alerts.yaml"

// alertSettings reads the file that alerts-file names; nil: there is none.
func (c *config) alertSettings() (*notify.Settings, error) {
	if c.AlertsFile == "" {
		return nil, nil
	}
	text, err := os.ReadFile(c.AlertsFile)
	if err != nil {
		return nil, fmt.Errorf("alerts-file: %w", err)
	}
	settings, err := notify.Parse(text, c.readIncluded("alerts-file"))
	if err != nil {
		return nil, fmt.Errorf("alerts-file %s: %w", c.AlertsFile, err)
	}
	return settings, nil
}

func alertsCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "alerts", Short: "Who is told of problems, and whether that works",
		Example: "  rookery alerts\n  rookery alerts test",
	}
	c.RunE = showing(cli.OutputFlag(c).WithJSONFlag(c), "ask for the alerts", (*adminapi.Client).Alerts, printAlerts)
	cli.AddList(c)
	c.AddCommand(alertsTestCommand())
	return c
}

func alertsTestCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "test", Short: "Send a message to every receiver now; fails if one does not take it",
		Example: "  rookery alerts test",
	}
	output := cli.OutputFlag(c)
	c.RunE = withClient(func(c *cobra.Command, client *adminapi.Client, _ []string) error {
		results, err := client.TestAlerts(c.Context())
		if err != nil {
			return fmt.Errorf("test the alerts: %w", err)
		}
		if !output.Structured() {
			return printAlertResults(c.OutOrStdout(), results)
		}
		return errors.Join(output.Print(c.OutOrStdout(), results, nil), printAlertResults(io.Discard, results))
	})
	return c
}

func printAlerts(out io.Writer, s alert.Status) error {
	if s.Source == "" {
		fmt.Fprintln(out, "Nobody is told of problems: "+noAlerts)
	} else {
		sender := cmp.Or(s.Sender, "none yet: the peers have just started")
		if s.Sender != "" && s.Sender != s.Peer {
			sender += ", which does not answer; this is what " + s.Peer + " knows"
		}
		fmt.Fprintf(out, "Site      %s\nSettings  %s\nSender    %s\n\n", printable.Line(s.Site), printable.Line(s.Source), printable.Line(sender))
		w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
		fmt.Fprintln(w, "RECEIVER\tKIND\tHOST\tTOLD\tWAITING\tLAST SENT\tLAST ERROR")
		for _, o := range s.Receivers {
			printOutlet(w, o, "from "+o.Severity)
		}
		if o := s.Heartbeat; o != nil {
			printOutlet(w, *o, "every "+o.Interval.String())
		}
		if err := w.Flush(); err != nil {
			return err
		}
	}
	for _, p := range s.Problems {
		fmt.Fprintf(out, "\n  ! %s\n    %s\n", printable.Line(p.What), printable.Line(p.Do))
	}
	return nil
}

func printOutlet(w io.Writer, o alert.Outlet, told string) {
	sent := "-"
	if !o.LastSent.IsZero() {
		sent = o.LastSent.Local().Format(time.DateTime)
		if o.Via != "" {
			sent += " via " + o.Via
		}
	}
	fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%s\t%s\n", printable.Line(cmp.Or(o.Name, "-")), printable.Line(o.Kind), printable.Line(o.Host),
		printable.Line(told), o.Waiting, printable.Line(sent), printable.Line(cmp.Or(o.Error, "-")))
}

// printAlertResults returns an error unless there are results and all are good.
func printAlertResults(out io.Writer, results []alert.Result) error {
	if len(results) == 0 {
		return errors.New(noAlerts)
	}
	failed := 0
	for _, r := range results {
		name, result := r.Kind, "sent from "+r.Via
		if r.Name != "" {
			name = r.Name + " (" + r.Kind + ")"
		}
		if r.Error != "" {
			result = "FAILED: " + r.Error
			failed++
		}
		fmt.Fprintln(out, printable.Line(name+": "+result))
	}
	if failed > 0 {
		return fmt.Errorf("%d of %d failed", failed, len(results))
	}
	return nil
}
