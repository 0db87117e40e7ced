package synccmd

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/plan"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

func nowCommand(s *session) *cobra.Command {
	c := &cobra.Command{
		Use: "now [NAMESPACE/]NAME", Short: "Ask the origin now, and follow the update",
		Long:    `It fails if a step fails or the update is undone. An update still waits for its window and for a hold.`,
		Example: "  rookery sync now site\n  rookery sync now site --ignore-window",
	}
	var request delivery.Request
	c.Flags().BoolVar(&request.IgnoreWindow, "ignore-window", false, "Apply the newest revision outside of the window")
	c.Flags().BoolVar(&request.Retry, "retry", false, "Try a revision again that has failed or was undone")
	follow := s.waitFlag(c)
	return s.onSource(c, func(c *cobra.Command, source *delivery.Source) error {
		if err := s.Ask(c.Context(), source, request); err != nil {
			return err
		}
		return follow(source)
	})
}

func holdCommand(s *session) *cobra.Command {
	c := &cobra.Command{
		Use: "hold [NAMESPACE/]NAME", Short: "Change nothing until the hold ends",
		Long: `No update begins, and changes by hand stay. New revisions and their images are still fetched. An update that
is under way goes on to its end.`,
		Example: "  rookery sync hold site --reason 'stocktaking until Monday'",
	}
	reason := c.Flags().String("reason", "", "What 'rookery status' says of it")
	return s.onSource(c, func(c *cobra.Command, source *delivery.Source) error {
		why := *reason
		if why == "" {
			why = "set on " + time.Now().Format("2006-01-02 15:04 MST")
		}
		if err := s.Patch(c.Context(), source, map[string]any{"spec": map[string]any{"hold": why}}); err != nil {
			return err
		}
		say(c, "The source %s is on hold until: rookery sync resume %[1]s", plan.Ref(source))
		if update := source.Status.Update; update != nil && update.Phase != delivery.Failed {
			say(c, "The update to %s has already started, and will finish.", update.Name)
		}
		return nil
	})
}

func resumeCommand(s *session) *cobra.Command {
	c := &cobra.Command{
		Use: "resume [NAMESPACE/]NAME", Short: "End a hold", Example: "  rookery sync resume site",
		Long: `Changes by hand to the source's objects are overwritten: 'rookery sync diff' shows them.`,
	}
	follow := s.waitFlag(c)
	return s.onSource(c, func(c *cobra.Command, source *delivery.Source) error {
		if source.Spec.Hold == "" {
			say(c, "The source %s is not on hold.", plan.Ref(source))
			return nil
		}
		if err := s.Patch(c.Context(), source, map[string]any{"spec": map[string]any{"hold": nil}}); err != nil {
			return err
		}
		if err := s.Ask(c.Context(), source, delivery.Request{}); err != nil {
			return err
		}
		return follow(source)
	})
}

func undoCommand(s *session) *cobra.Command {
	c := &cobra.Command{
		Use: "undo [NAMESPACE/]NAME", Short: "Go back to the revision before the last update",
		Long: `It needs no origin, and heeds neither window nor hold. The revision that is undone is not applied again, but the
next one is.

--with-data also puts the replicated volumes back as they were before that update. What was written since is kept for
30 days: see 'rookery volumes kept'. If the update was undone already, only its data goes back.`,
		Example: "  rookery sync undo site\n  rookery sync undo site --with-data",
	}
	withData := c.Flags().Bool("with-data", false, "Take the data back too, in the namespaces that the update has changed")
	dataIn := c.Flags().StringSlice("data-in", nil, "Take the data of these namespaces back, and of no others")
	yes := c.Flags().BoolP("yes", "y", false, "Do not ask where data is at stake")
	var dryRun bool
	cli.DryRunFlag(c, &dryRun, "Only say what would be undone")
	follow := s.waitFlag(c)
	return s.onSource(c, func(c *cobra.Command, source *delivery.Source) error {
		request := delivery.Request{Undo: true, WithData: *withData || len(*dataIn) > 0, DataIn: *dataIn}
		u, err := plan.WouldUndo(source.Status, request)
		if err != nil {
			return err
		}
		describeUndo(c, u)
		pruned := u.BringsEmptyClaims(source)
		if pruned {
			say(c, "A claim that the update has pruned gets its data again only while that is kept, by default for "+
				"a day: see `rookery volumes kept`. If its namespace was pruned too, restore it first.")
		}
		if dryRun {
			return nil
		}
		if err := cli.Confirm(c, *yes || !request.WithData && !pruned, "Undo it?"); err != nil {
			return err
		}
		request.From = u.From.Digest
		if err := s.Ask(c.Context(), source, request); err != nil {
			return err
		}
		return follow(source)
	})
}

func describeUndo(c *cobra.Command, u plan.Undoable) {
	if u.DataOnly {
		say(c, "%s was undone, and the site stays at %s.", u.From.Name, u.To.Name)
	} else {
		say(c, "The site goes back from %s to %s.", u.From.Name, u.To.Name)
	}
	for _, checkpoint := range u.From.Checkpoints {
		if slices.Contains(u.Restore, checkpoint) {
			at := u.From.DataTime().Time
			say(c, "The source's pods in %s stop, and their volumes go back to %s (%s).", checkpoint.Namespace,
				at.Local().Format(time.DateTime), ago(at))
			say(c, "That includes workloads that were not updated, but no volume that has gone back already. "+
				"For one claim: %s.", plan.RestoreCommand(checkpoint, "NAME"))
		} else {
			say(c, "The data in %s stays as it is; --data-in %[1]s takes it back.", checkpoint.Namespace)
		}
	}
}

// differs is the end of `diff --exit-code`.
type differs struct{}

func (differs) Error() string { return "the cluster differs from the source" }
func (differs) ExitCode() int { return 2 }

func diffCommand(s *session) *cobra.Command {
	c := &cobra.Command{
		Use: "diff [NAMESPACE/]NAME", Short: "Show what the newest revision would change",
		Long: `It fetches from this machine, and changes nothing. For a directory or a bundle it takes the revision that the
cluster has. The values of Secrets are hidden.`,
		Example: "  rookery sync diff site\n  # before a commit, in the top of the working copy\n  rookery sync diff site --from .",
	}
	from := c.Flags().String("from", "", "A directory to take for the origin")
	stored := c.Flags().Bool("stored", false, "Do not fetch: take the revision that waits, or else the one that is applied")
	exitCode := c.Flags().Bool("exit-code", false, "Exit with 2 if anything would change")
	return s.onSource(c, func(c *cobra.Command, source *delivery.Source) (err error) {
		ctx, out, changed := c.Context(), c.OutOrStdout(), false
		switch {
		case *from != "" && *stored:
			return errors.New("--from and --stored exclude each other")
		case *from != "":
			copied, copyErr := os.MkdirTemp("", "rookery-diff-") // rendering stores charts beside the files
			if copyErr != nil {
				return copyErr
			}
			defer os.RemoveAll(copied)
			if err := os.CopyFS(copied, os.DirFS(*from)); err != nil {
				return fmt.Errorf("read %s: %w", *from, err)
			}
			changed, err = s.Diff(ctx, source, copied, out)
		case *stored || source.Spec.Git == nil && source.Spec.OCI == nil:
			changed, err = s.DiffStored(ctx, source, out)
		default:
			changed, err = s.DiffOrigin(ctx, source, out)
		}
		switch {
		case err == nil && !changed:
			say(c, "Nothing would change.")
		case err == nil && *exitCode:
			return differs{}
		}
		return err
	})
}
