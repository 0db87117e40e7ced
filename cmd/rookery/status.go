package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/backup/rehearsal"
	"github.com/rundigitalplatform/rookery/admin/status"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

func statusCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "status", Short: "The cluster on one screen: what it is, what is wrong, what to do",
		Example: `  rookery status
  rookery status -o json
  # For monitoring: the exit code says how the cluster is
  rookery status --check`,
	}
	output := cli.OutputFlag(c).WithJSONFlag(c)
	check := c.Flags().Bool("check", false,
		"end with 0 if nothing is wrong, 1 for warnings, 2 if something is critical, 3 if the peer does not answer")
	c.RunE = func(c *cobra.Command, _ []string) error {
		s, err := askStatus(c.Context())
		if err != nil && *check {
			return checkError{err, exitUnknown}
		} else if err != nil {
			return err
		}
		err = output.Print(c.OutOrStdout(), s, func() error { return printStatus(c.OutOrStdout(), s) })
		if err != nil || !*check {
			return err
		}
		return checked(s.Problems)
	}
	return c
}

func printStatus(out io.Writer, s adminapi.Status) error {
	quorum := "yes, the leader is " + s.Leader
	if other := status.LeftBehind(s); other != "" {
		quorum = "NO for this peer, which shows what it last knew: ask " + other
	} else if !s.Quorum {
		quorum = "NO: nothing can be changed; this peer shows what it last knew"
		if len(s.Missing) > 0 {
			quorum += ". Missing: " + strings.Join(s.Missing, ", ")
		}
	}
	if s.Rehearsal != nil {
		fmt.Fprintf(out, "Rehearsal    This is a copy from a backup, and not the site.\n             %s.\n", rehearsal.Ways)
	}
	if len(s.Problems) > 0 { // causes come first
		fmt.Fprintf(out, "Problem      %s\n", printable.Line(cmp.Or(s.Problems[0].Story, s.Problems[0].What)))
	}
	fmt.Fprintf(out, "Answered by  %s (rookery %s, %s)\n", s.Peer, s.Version, printable.Line(s.Engine))
	fmt.Fprintf(out, "Quorum       %s\n", quorum)
	fmt.Fprintf(out, "State        revision %d, term %d, digest %.12s\n", s.Revision, s.Term, s.Digest)
	network := s.Network
	if s.Change != "" {
		network += ", to be " + s.Change
	}
	fmt.Fprintf(out, "Network      %s\n", network)
	for _, a := range s.Addresses {
		fmt.Fprintf(out, "Address      %s, held by %s\n", printable.Line(a.Address), printable.Line(cmp.Or(a.Holder, "no peer")))
	}
	fmt.Fprintf(out, "Pods         %d of %d ready\n", s.Pods.Ready, s.Pods.Total)
	fmt.Fprintf(out, "Redundancy   %s\n", s.Survival.Summary)
	if s.Survival.Note != "" {
		fmt.Fprintf(out, "             %s\n", printable.Line(s.Survival.Note))
	}
	fmt.Fprintln(out)
	if err := printPeers(out, s.Peers); err != nil {
		return err
	}
	if len(s.Paths) > 0 {
		fmt.Fprintln(out, "\nPaths with a smaller MTU, from this peer:")
		for _, p := range s.Paths {
			fmt.Fprintln(out, "  "+p)
		}
	}
	if len(s.Problems) == 0 {
		fmt.Fprintln(out, "\nNothing is wrong.")
	}
	printProblems(out, "What is wrong, and what to do:", s.Problems)
	printProblems(out, "Worth knowing:", s.Remarks)
	return nil
}

func printProblems(out io.Writer, heading string, problems []adminwire.Problem) {
	if len(problems) > 0 {
		fmt.Fprintln(out, "\n"+heading)
	}
	for i, p := range problems {
		if p.Cause != "" && slices.ContainsFunc(problems, func(cause adminwire.Problem) bool { return cause.ID == p.Cause }) {
			continue
		}
		if i > 0 { // the first story is the first line
			p.What = cmp.Or(p.Story, p.What)
		}
		printProblem(out, "  ", p)
		for _, follows := range problems {
			if follows.Cause != "" && follows.Cause == p.ID {
				printProblem(out, "      ", follows)
			}
		}
	}
}

func printProblem(out io.Writer, indent string, p adminwire.Problem) {
	mark, when := "!", ""
	if p.Severity == adminwire.Remark {
		mark = "-"
	} else if !p.Since.IsZero() {
		when = fmt.Sprintf(" [%s, since %s]", printable.Line(p.Severity), p.Since.Local().Format(time.DateTime))
	}
	fmt.Fprintf(out, "%s%s %s%s\n%s  %s\n", indent, mark, printable.Line(p.What), when, indent, printable.Line(p.Do))
}

func askStatus(ctx context.Context) (adminapi.Status, error) {
	client, err := dial()
	if err != nil {
		return adminapi.Status{}, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, statusTime, errors.New("no answer within "+statusTime.String()))
	defer cancel()
	s, err := client.Status(ctx)
	if err != nil {
		return s, fmt.Errorf("ask for the status: %w", err)
	}
	return s, nil
}

// statusTime is more than a peer takes that waits for others in vain: a script is not to hang with a daemon that does.
const statusTime = 30 * time.Second

// Exit codes of `status --check`, as those of Nagios plugins.
const (
	exitWarning = 1 + iota
	exitCritical
	exitUnknown
)

type checkError struct {
	error
	code int
}

func (e checkError) ExitCode() int { return e.code }

func (e checkError) Unwrap() error { return e.error }

// unknownUnlessChecked keeps a monitor from reading any other error of `status --check`, such as a mistyped flag, as
// a warning about the cluster.
func unknownUnlessChecked(err error) error {
	if errors.As(err, new(checkError)) {
		return err
	}
	return checkError{err, exitUnknown}
}

// checked is the outcome of `status --check`.
func checked(problems []adminwire.Problem) error {
	critical := len(slices.DeleteFunc(slices.Clone(problems), func(p adminwire.Problem) bool { return p.Severity != adminwire.Critical }))
	err := fmt.Errorf("problems: %d critical, %d other", critical, len(problems)-critical)
	switch {
	case critical > 0:
		return checkError{err, exitCritical}
	case len(problems) > 0:
		return checkError{err, exitWarning}
	}
	return nil
}
