package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/report"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

func reportCommand() *cobra.Command {
	return &cobra.Command{Use: "report [FILE]", Short: "Pack status, history, objects and logs in one file, without Secrets", Args: cobra.MaximumNArgs(1),
		Long: `Packs what somebody needs to understand this site from afar in one tar.gz: the status, past problems,
usage, crashes, events, objects, each peer's log, settings and versions, and the recent logs of pods.

The data of Secrets and ConfigMaps, literal environment values, Helm releases and credentials are left out,
and the values of Secrets are blanked in logs. It works without quorum and with peers away, and says what
is missing. FILE must not exist; it is rookery-report-DATE-TIME.tar.gz by default, and - is standard output.`,
		Example: "  rookery report\n  ssh pi1 sudo rookery report - > report.tar.gz",
		RunE: func(c *cobra.Command, args []string) error {
			path := "rookery-report-" + time.Now().Format("20060102-150405") + ".tar.gz"
			if len(args) > 0 {
				path = args[0]
			}
			return makeReport(c.Context(), path, c.OutOrStdout(), c.ErrOrStderr())
		}}
}

func makeReport(ctx context.Context, path string, out, notes io.Writer) error {
	cluster, err := adminConfig()
	if err != nil {
		return err
	}
	var made *report.Report
	write := func(to io.Writer) (err error) {
		meter := cli.NewProgress(notes, "collecting", 0) // nobody knows beforehand how long the logs are
		cluster.Wrap(func(next http.RoundTripper) http.RoundTripper { return meteredTransport{next, meter} })
		made, err = report.Collect(ctx, report.Config{Cluster: cluster, Version: version, Line: printable.Line, Status: statusText})
		meter.Done()
		if err != nil {
			return err
		}
		return made.Write(to)
	}
	switch {
	case path == "-" && cli.IsTerminal(out):
		return errors.New("a report is a tar.gz, not for a terminal: name a file, or redirect the output")
	case path == "-":
		err = write(out)
	default:
		if err = report.WriteFile(ctx, path, write); err == nil {
			fmt.Fprintf(out, "Wrote %s. Its index.txt says what is in it and what was hidden.\n", path)
		}
	}
	if err != nil {
		return err
	}
	for _, line := range made.Missing() {
		fmt.Fprintln(notes, "Missing:", line)
	}
	return nil
}

// meteredTransport counts the bytes of all answers.
type meteredTransport struct {
	next  http.RoundTripper
	meter *cli.Progress
}

// RoundTrip implements http.RoundTripper.
func (t meteredTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.next.RoundTrip(r)
	if err == nil {
		resp.Body = struct {
			io.Reader
			io.Closer
		}{t.meter.Reader(resp.Body), resp.Body}
	}
	return resp, err
}

func statusText(s adminapi.Status) (string, error) {
	var b strings.Builder
	err := printStatus(&b, s)
	return b.String(), err
}

// givenSettings are those that a flag, the environment or the file has set.
func givenSettings(f *pflag.FlagSet) map[string]string {
	given := map[string]string{}
	f.Visit(func(fl *pflag.Flag) {
		if list, ok := fl.Value.(pflag.SliceValue); ok {
			given[fl.Name] = strings.Join(list.GetSlice(), " ")
		} else {
			given[fl.Name] = fl.Value.String()
		}
	})
	return given
}

// diagnose is what the daemon tells of itself for a report.
func (c *config) diagnose(ctx context.Context) adminapi.Diagnosis {
	return report.Daemon{Version: version, Settings: c.given, Environ: os.Environ(), Stderr: "/proc/self/fd/2", Cgroups: "/proc/self/cgroup"}.Diagnose(ctx)
}
