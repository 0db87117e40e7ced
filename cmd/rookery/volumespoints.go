package main

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/control/checkpoint/restorepoint"
	"github.com/rundigitalplatform/rookery/internal/duration"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// pointSubjects is the paragraph on [pointSubject] in the help.
const pointSubjects = `
WHAT is a claim as [NAMESPACE/]NAME, a workload such as deployment/NAME with -n,
or all claims of a Compose project or a namespace as project/NAME or namespace/NAME.` + claimNames

func volumesPointsCommand() *cobra.Command {
	c := &cobra.Command{Use: "points [WHAT]", Short: "List restore points: snapshots, checkpoints, kept data and backups",
		Args: cobra.MaximumNArgs(1),
		Long: `Lists all earlier data that "rookery volumes restore" can bring back, the newest first.
Backups are those at the destination of the schedule, and only administrators see them.
For a file or directory in a volume, also a deleted one, it lists the snapshots,
checkpoints and kept data that have another version of it.
` + pointSubjects,
		Example: `  rookery volumes points
  rookery volumes points shop/data
  rookery volumes points ./data
  rookery volumes points ./data/notes.txt
  rookery volumes points statefulset/db -n shop
  rookery volumes points project/blog -o json`}
	output, namespaces := cli.OutputFlag(c), cli.NamespaceFilter(c)
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		namespace, of, route := namespaces.Only(), "", "restore-points"
		if len(args) > 0 {
			subject, err := pointSubject(c, args[0])
			if err != nil {
				return err
			} else if subject.Path != "" {
				return listVersions(c, output, subject)
			}
			namespace, of = subject.Namespace, subject.Name
		}
		var list restorepoint.List
		if namespace == "" {
			err = listAllOrOwn(c, route, "", &list)
		} else {
			err = callPeer(c.Context(), http.MethodGet, inNamespace(namespace, route)+"?of="+url.QueryEscape(of), nil, &list)
		}
		if err != nil {
			return err
		}
		warnOfBorrowed(c, namespace)
		for _, warning := range list.Warnings {
			fmt.Fprintln(c.ErrOrStderr(), printable.Line(warning))
		}
		return output.Print(c.OutOrStdout(), list.Items, func() error { return printPoints(c.OutOrStdout(), list.Items) })
	}
	return c
}

func printPoints(out io.Writer, all []restorepoint.Point) error {
	if len(all) == 0 {
		_, err := fmt.Fprintln(out, "There are no restore points. The annotation rookery.io/snapshots of a claim schedules some.\n"+
			"A live folder gets them by itself, but loses them while its pool is short of room: see `rookery pools`.")
		return err
	}
	w := tabwriter.NewWriter(out, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "NAMESPACE\tTIME\tPOINT\tCLAIMS\tREASON\tPLACE")
	for _, p := range all {
		if !p.SetAside.IsZero() {
			p.Reason += p.SetAside.Local().Format(", 01-02 15:04:05")
		}
		var claims []string
		for _, claim := range p.Claims {
			claims = append(claims, shownClaim(claim, strings.TrimPrefix(p.Aliases[claim], p.Namespace+"/")))
		}
		printRow(w, p.Namespace, p.At.Local().Format(time.DateTime), p.Name, strings.Join(claims, ","), p.Reason,
			strings.Join(p.Places, ","))
	}
	return w.Flush()
}

// printRow writes cells that may have users' text.
func printRow(w io.Writer, cells ...string) {
	for i, cell := range cells {
		cells[i] = orDash(printable.Line(cell))
	}
	fmt.Fprintln(w, strings.Join(cells, "\t"))
}

// pointSubject reads a WHAT of [pointSubjects], whose Name is a [restorepoint.Request.Of].
func pointSubject(c *cobra.Command, arg string) (m alias.Match, _ error) {
	flag := c.Flag("namespace").Value.String()
	switch word, name, both := strings.Cut(arg, "/"); {
	case !both || name == "" || alias.IsPath(name):
	case slices.Contains([]string{"project", "namespace", "ns"}, word):
		if flag != "" && flag != name {
			return m, fmt.Errorf("%s is not in namespace %s: leave out -n", arg, flag)
		}
		return alias.Match{Claim: alias.Claim{Namespace: name}}, nil
	case restorepoint.WorkloadKind(word) != "" && (flag != "" || lacksNamespace(c, word)):
		return alias.Match{Claim: alias.Claim{Namespace: cmp.Or(flag, contextNamespace()), Name: arg}}, nil
	}
	return pointArgument(c, arg)
}

// parseMoment reads a time in the past, in the time zone of now unless it names one. A date alone is its last second.
func parseMoment(text string, now time.Time) (time.Time, error) {
	given := strings.TrimSpace(text)
	if d, err := duration.Parse(strings.TrimSuffix(given, " ago")); err == nil && d >= 0 {
		return now.Add(-d), nil
	}
	today, yesterday := now.Format(time.DateOnly), now.AddDate(0, 0, -1).Format(time.DateOnly)
	given = strings.NewReplacer("today", today, "yesterday", yesterday, "now", now.Format(time.DateTime), "T", " ").Replace(given)
	future := false
	for _, dated := range []string{given, today + " " + given, yesterday + " " + given} {
		for layout, rest := range map[string]string{
			time.DateTime + "Z07:00": "", time.DateTime: "", "2006-01-02 15:04": "", time.DateOnly: " 23:59:59",
		} {
			switch at, err := time.ParseInLocation(layout, dated, now.Location()); {
			case err != nil:
			case at.After(now):
				future = true
			case rest == "":
				return at, nil
			default:
				return time.ParseInLocation(time.DateTime, dated+rest, now.Location())
			}
		}
	}
	if future {
		return time.Time{}, fmt.Errorf("--at %q is in the future: it is %s here", text, now.Format(time.DateTime+" MST"))
	}
	return time.Time{}, fmt.Errorf("--at %q is not a time: write '%s 23:00', 'yesterday 23:00', 03:00, or 8h for so long ago",
		text, yesterday)
}
