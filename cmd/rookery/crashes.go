package main

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/peer/admin"
)

func crashesCommand() *cobra.Command {
	var q admin.CrashQuery
	var asJSON bool
	c := &cobra.Command{Use: "crashes [NAME]", Short: "Containers that crashed, and their last lines", Args: cobra.MaximumNArgs(1),
		Long: `Lists the containers that exited with an error, ran out of memory, failed a liveness probe or could not
start, on all peers, also if their pods are gone. With NAME, which is an ID of the list, a pod or a workload,
it prints the last lines of the newest such crash. Of a crash loop the first and the last two are kept.`,
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				q.Name, q.Logs = args[0], true
			}
			client, err := dial()
			if err != nil {
				return err
			}
			all, err := client.Crashes(c.Context(), q)
			if err != nil {
				return fmt.Errorf("ask for the crashes: %w", err)
			}
			if asJSON {
				return printJSON(c.OutOrStdout(), all)
			}
			defer printSilent(c.ErrOrStderr(), all.Missing)
			switch {
			case q.Name == "":
				return printCrashes(c.OutOrStdout(), all.Items, time.Now())
			case len(all.Items) == 0:
				return fmt.Errorf("no crash of %q is known: `rookery crashes` lists all that are", q.Name)
			}
			return printCrash(c.OutOrStdout(), all.Items, time.Now())
		}}
	c.Flags().StringVarP(&q.Namespace, "namespace", "n", "", "only those of this namespace (default: all)")
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON; with NAME it has the lines")
	return c
}

func printCrashes(out io.Writer, all []admin.Crash, now time.Time) error {
	if len(all) == 0 {
		_, err := fmt.Fprintln(out, "No crash is known.")
		return err
	}
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "ID\tAGE\tNAMESPACE\tWORKLOAD\tPOD\tCONTAINER\tPEER\tREASON\tEXIT\tCOUNT")
	for _, c := range all {
		for _, cell := range []string{c.ID, crashAge(c, now), c.Namespace, strings.ToLower(c.Kind) + "/" + c.Workload, c.Pod, c.Container, c.Peer, c.Reason} {
			fmt.Fprint(w, printable(cell), "\t")
		}
		fmt.Fprintf(w, "%d\t%d\n", c.ExitCode, c.Count)
	}
	return w.Flush()
}

// crashAge is "?" for a time that is clearly of a wrong clock.
func crashAge(c admin.Crash, now time.Time) string {
	if age := now.Sub(c.Time); age > -time.Minute && !c.Time.IsZero() {
		return ago(max(age, 0))
	}
	return "?"
}

// printCrash prints the first of all with its lines, and lists the others.
func printCrash(out io.Writer, all []admin.Crash, now time.Time) error {
	c := all[0]
	line := func(format string, args ...any) { fmt.Fprintln(out, printable(fmt.Sprintf(format, args...))) }
	if len(all) > 1 {
		if err := printCrashes(out, all, now); err != nil {
			return err
		}
		fmt.Fprint(out, "\nThe newest; `rookery crashes ID` shows another:\n")
	}
	line("Container  %s of pod %s/%s (%s/%s) on %s", c.Container, c.Namespace, c.Pod, strings.ToLower(c.Kind), c.Workload, c.Peer)
	line("Image      %s", c.Image)
	ran := ""
	if !c.Started.IsZero() && !c.Time.Before(c.Started) {
		ran = ", after " + ago(c.Time.Sub(c.Started))
	}
	line("Ended      %s%s: %s, exit code %d", c.Time.Local().Format(time.RFC3339), ran, c.Reason, c.ExitCode)
	if c.Message != "" {
		line("Message    %s", strings.TrimSpace(c.Message))
	}
	line("")
	for text := range strings.Lines(c.Log) {
		line("%s", strings.ReplaceAll(strings.TrimRight(text, "\r\n"), "\t", "    "))
	}
	if c.LogError != "" {
		line("Its log could not be read: %s", c.LogError)
	} else if c.Log == "" {
		line("It printed nothing.")
	}
	return nil
}
