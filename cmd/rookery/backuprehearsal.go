package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/rebuild"
	"github.com/rundigitalplatform/rookery/admin/backup/rehearsal"
	"github.com/rundigitalplatform/rookery/admin/backup/wholesite"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// describeRehearsal says what a rehearsal does not do.
func describeRehearsal(r *rehearsal.Record, out io.Writer) {
	fmt.Fprintln(out, "This is a rehearsal: the copy takes no address, makes no backups, sends no alerts and mounts no shares.")
	if r.Isolated() {
		fmt.Fprintln(out, "Its pods cannot reach the LAN or the internet, so an application that needs either may not get ready.")
	} else {
		fmt.Fprintln(out, "Its applications run with their real passwords, and can reach the LAN and the internet.")
	}
}

// errRehearsalFailed ends a rehearsal whose verdict names something that is missing.
var errRehearsalFailed = errors.New("the rehearsal did not bring everything back")

// chooseRehearsal decides whether a machine that is no peer yet becomes a rehearsal or the site, and sets o.rehearsal.
// It fails if the site answers, unless the user wants a rehearsal or abandons that site. It changes nothing.
func (o *restoreOptions) chooseRehearsal(c *cobra.Command, b *backup.Backup, out io.Writer) error {
	site, err := rehearsal.SiteOf(b)
	if err != nil {
		return err
	}
	if !o.rehearse && !o.abandon {
		switch err := site.CheckGone(c.Context(), ""); {
		case !errors.As(err, new(rehearsal.Alive)):
			return err
		case o.dryRun:
			fmt.Fprintf(out, "Warning: %v, so this needs --rehearse.\n", err)
			return nil
		case o.yes || !atTerminal(c) || cli.Confirm(c, false, fmt.Sprintf("Warning: %v.\nRehearse the restore instead?", err)) != nil:
			return fmt.Errorf("%w; nothing was changed.\nTo try the backup on this machine, apart from that site:\n  %s\n"+
				"To replace the site, switch its machines off, and run this again", err, o.again(o.all)+" --rehearse")
		}
		o.rehearse = true
	}
	if o.rehearse {
		o.rehearsal = &rehearsal.Record{Made: b.Made, Began: time.Now(), Site: site, AllowEgress: o.allowEgress}
	}
	return nil
}

// canRestore is [rebuild.CanRestore], with the advice that suits a rehearsal.
func canRestore(dir string) error {
	isPeer := rebuild.CanRestore(dir)
	if isPeer == nil {
		return nil
	}
	if record, err := rehearsal.Read(dir); record == nil {
		return cmp.Or(err, isPeer)
	}
	return errors.New("this machine is the rehearsal of a restore: end that first, with `rookery down && rookery reset`")
}

// resumeRehearsal sets o.rehearsal for a restore that goes on: the machine stays what it has become.
func (o *restoreOptions) resumeRehearsal() (err error) {
	switch o.rehearsal, err = rehearsal.Read(dataDir()); {
	case err != nil:
		return err
	case o.rehearse && o.rehearsal == nil:
		return errors.New("this machine was restored as the site, and cannot become a rehearsal: use another machine")
	case o.allowEgress && o.rehearsal.Isolated():
		return errors.New("this rehearsal began without --allow-egress: end it with `rookery down && rookery reset` first")
	case o.abandon && o.rehearsal != nil:
		return errors.New("this machine is a rehearsal: `rookery backup promote --abandon` makes it the site")
	}
	o.rehearse = o.rehearsal != nil
	return nil
}

// recordRehearsal writes the decision into a data directory, in which an interrupted restore may have left another.
func recordRehearsal(dir string, r *rehearsal.Record) error {
	if r == nil {
		return rehearsal.End(dir)
	}
	return r.Begin(dir)
}

// judgeRehearsal prints the verdict. unrestored is why the restore has not done all that it should; it may be nil.
func (o *restoreOptions) judgeRehearsal(ctx context.Context, plan *wholesite.Plan, peer wholesite.Peer, unrestored error,
	out io.Writer) error {
	fmt.Fprintf(out, "Waiting for the workloads, for at most %s.\n", cli.FormatDuration(o.timeout))
	verdict, err := plan.Judge(ctx, peer, o.rehearsal.Began, o.timeout)
	if err != nil {
		return errors.Join(unrestored, fmt.Errorf("%w\n%w; this goes on:\n  %s", err, errNotWhole, o.again(o.all)))
	}
	fmt.Fprintln(out)
	verdict.Describe(out)
	plan.DescribeLeftOut(out)
	fmt.Fprintf(out, "\nThe copy runs on %s. %s.\n", peer.Name, rehearsal.Ways)
	if len(verdict.Missing) > 0 || unrestored != nil {
		return errors.Join(unrestored, fmt.Errorf("%w; this goes on with what is left, and judges again:\n  %s",
			errRehearsalFailed, o.again(o.all)))
	}
	_, err = fmt.Fprintln(out, "The rehearsal succeeded: nothing is missing.")
	return err
}

func backupPromoteCommand() *cobra.Command {
	var abandon bool
	c := &cobra.Command{Use: "promote", Short: "Make the rehearsal of a restore the site", Args: cobra.NoArgs,
		Long: `Makes the copy that 'rookery backup restore --rehearse' has started the site, with its data as it is now.
It takes the site's addresses, makes its backups, sends its alerts, follows its Sources and mounts its shares.
Its pods reach the LAN and the internet. Its daemon restarts for that, and pods run on. Then other machines can join.

It refuses while a peer of the real site answers.`,
		Example: "  rookery backup promote"}
	c.Flags().BoolVar(&abandon, "abandon", false, abandonUsage)
	c.RunE = func(c *cobra.Command, _ []string) error {
		client, err := dial()
		if err != nil {
			return err
		}
		if err := client.PromoteRehearsal(c.Context(), abandon); err != nil {
			return err
		}
		s, err := awaitPromotion(c.Context(), client)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "%s is the site now.\n"+
			"  Add the other machines:    rookery peers add USER@HOST…   (or rookery token create)\n", s.Peer)
		return err
	}
	return c
}

const abandonUsage = "become the site although its old machines still answer"

// promotionTime is for the restart of the daemon on a slow board.
const promotionTime = 5 * time.Minute

// awaitPromotion returns the first status of the daemon that has restarted as the site.
func awaitPromotion(ctx context.Context, client *adminapi.Client) (adminapi.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, promotionTime)
	defer cancel()
	for {
		s, err := client.Status(ctx)
		if err == nil && s.Rehearsal == nil {
			return s, nil
		}
		if !backoff.Sleep(ctx, time.Second/2) {
			return s, fmt.Errorf("the copy is promoted, but its daemon is not back yet (%w): see `rookery status`",
				cmp.Or(err, ctx.Err()))
		}
	}
}
