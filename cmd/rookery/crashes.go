package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

func crashesCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "crashes [[NAMESPACE/]NAME]", Short: "Containers that crashed, and their last lines", Args: cobra.MaximumNArgs(1),
		Long: `Lists the containers that exited with an error, ran out of memory, failed a liveness probe or could not
start, on all peers, also if their pods are gone. With NAME, which is an ID of the list, a pod or a workload,
it prints the last lines of the newest such crash. Of a crash loop the first and the last two are kept.`,
		Example: `  rookery crashes
  # The last lines of the newest crash of a workload or pod
  rookery crashes shop/web
  rookery crashes -n shop deployment/web`,
	}
	output, namespaces := cli.OutputFlag(c).WithJSONFlag(c), cli.NamespaceFilter(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		q := adminapi.CrashQuery{Namespace: namespaces.Only()}
		if len(args) > 0 {
			q.Name, q.Logs = args[0], true
		}
		all, err := askCrashes(c.Context(), q)
		if err != nil {
			return err
		}
		return output.Print(c.OutOrStdout(), all, func() error {
			defer printSilent(c.ErrOrStderr(), all.Missing)
			switch {
			case q.Name == "":
				return printCrashes(c.OutOrStdout(), all.Items, time.Now())
			case len(all.Items) == 0:
				return fmt.Errorf("no crash of %q is known: `rookery crashes` lists all that are", q.Name)
			}
			return printCrash(c.OutOrStdout(), all.Items, time.Now())
		})
	}
	cli.AddList(c)
	return c
}

// askCrashes reads a name with a slash as KIND/NAME, and if that finds nothing as NAMESPACE/NAME.
func askCrashes(ctx context.Context, q adminapi.CrashQuery) (all adminapi.Crashes, err error) {
	client, err := dial()
	if err != nil {
		return all, err
	}
	all, err = client.Crashes(ctx, q)
	namespace, name, _ := strings.Cut(q.Name, "/")
	if err == nil && len(all.Items) == 0 && name != "" && (q.Namespace == "" || q.Namespace == namespace) {
		q.Namespace, q.Name = namespace, name
		all, err = client.Crashes(ctx, q)
	}
	if err != nil {
		return all, fmt.Errorf("ask for the crashes: %w", err)
	}
	return all, nil
}

func printCrashes(out io.Writer, all []adminapi.Crash, now time.Time) error {
	if len(all) == 0 {
		_, err := fmt.Fprintln(out, "No crash is known.")
		return err
	}
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "ID\tAGE\tNAMESPACE\tWORKLOAD\tPOD\tCONTAINER\tPEER\tREASON\tEXIT\tCOUNT")
	for _, c := range all {
		for _, cell := range []string{c.ID, crashAge(c, now), c.Namespace, strings.ToLower(c.Kind) + "/" + c.Workload, c.Pod, c.Container, c.Peer, c.Reason} {
			fmt.Fprint(w, printable.Line(cell), "\t")
		}
		fmt.Fprintf(w, "%d\t%d\n", c.ExitCode, c.Count)
	}
	return w.Flush()
}

// crashAge is "?" for a time that is clearly of a wrong clock.
func crashAge(c adminapi.Crash, now time.Time) string {
	if age := now.Sub(c.Time); age > -time.Minute && !c.Time.IsZero() {
		return ago(max(age, 0))
	}
	return "?"
}

// printCrash prints the first of all with its lines, and lists the others.
func printCrash(out io.Writer, all []adminapi.Crash, now time.Time) error {
	c := all[0]
	line := func(format string, args ...any) { fmt.Fprintln(out, printable.Line(fmt.Sprintf(format, args...))) }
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
