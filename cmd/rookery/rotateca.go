package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/cluster/rotation"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

func rotateCACommand() *cobra.Command {
	var keep time.Duration
	var finish, yes bool
	c := &cobra.Command{Use: "ca", Short: "Exchange the cluster's certificate authority for a new one", Args: cobra.NoArgs,
		Long: `Makes a new certificate authority (CA), gives every peer a certificate of it, and then ends the old one.
It takes two minutes, and no connection is lost.

What the old CA signed ends with it: kubeconfigs that were made with ` + "`rookery kubeconfig`" + `, join tokens, and tokens of
service accounts. Pods get new ones.
With --keep-old there is time to make new ones. Programs that know the cluster by the old ca.crt still do.

If a machine was stolen, take it out first: rookery peers remove NAME.`,
		Example: `  rookery rotate ca
  rookery rotate ca --keep-old 30d
  rookery rotate ca --finish`,
		RunE: withClient(func(c *cobra.Command, client *adminapi.Client, _ []string) error {
			out := c.OutOrStdout()
			now, err := client.CA(c.Context())
			if err != nil {
				return fmt.Errorf("rotate the CA: %w", err)
			}
			running := now.Step == rotation.Spread || now.Step == rotation.Exchange
			var until time.Time
			switch {
			case finish && !running:
				return errors.New("no old CA is still trusted: `rookery rotate ca` makes a new one")
			case finish:
				until = time.Unix(0, 0)
			case keep > 0:
				until = time.Now().Add(keep)
			}
			if !yes && (!running || finish) {
				fmt.Fprint(out, caWarning(now, until))
				if !cli.Agreed(interruptible(c.Context(), c.InOrStdin())) {
					return cli.ErrNotAgreed
				}
			}
			if err := client.RotateCA(c.Context(), until); err != nil {
				return fmt.Errorf("rotate the CA: %w", err)
			}
			ctx, cancel := context.WithTimeout(c.Context(), rotationPatience)
			defer cancel()
			return followCA(ctx, now, out)
		})}
	f := c.Flags()
	f.Var(cli.Duration(&keep, 0), "keep-old",
		"how long the old CA is accepted, such as 30d (default: until every peer has the new one)")
	f.BoolVar(&finish, "finish", false, "end an old CA that is kept")
	f.BoolVarP(&yes, "yes", "y", false, "do not ask")
	c.MarkFlagsMutuallyExclusive("keep-old", "finish")
	return c
}

// caWarning says what a rotation ends, and asks.
func caWarning(now rotation.Progress, until time.Time) string {
	var b strings.Builder
	b.WriteString("Kubeconfigs, join tokens and tokens of service accounts that were made before will end")
	if until.After(time.Now()) {
		fmt.Fprintf(&b, " on %s", until.Format(time.DateOnly))
	} else if now.Step != rotation.Exchange {
		b.WriteString(" in two minutes (--keep-old 30d: in a month)")
	}
	b.WriteString(".\n")
	if len(now.Off) > 0 {
		fmt.Fprintf(&b, "These peers are off, and get the new CA when they are back: %s.\nIf one was stolen, stop here, and take it out first: rookery peers remove NAME\n", strings.Join(now.Off, ", "))
	}
	b.WriteString("Go on? (yes/no) ")
	return b.String()
}

// followCA shows each step once, until nothing is left to do but to wait for a date.
func followCA(ctx context.Context, before rotation.Progress, out io.Writer) error {
	says := map[rotation.Step]string{
		rotation.Spread:   "Every peer gets the new CA.\n",
		rotation.Exchange: "Every peer gets a certificate of the new CA, and every pod a new token. That takes a minute and a half.\n",
	}
	ask := func(ctx context.Context) (rotation.Progress, error) {
		client, err := dial() // its certificate is exchanged, too
		if err != nil {
			return rotation.Progress{}, err
		}
		defer client.HTTP.CloseIdleConnections()
		return client.CA(ctx)
	}
	if before.Step == rotation.Spread || before.Step == rotation.Exchange && len(before.Waits) > 0 {
		fmt.Fprint(out, "A rotation is under way. ", says[before.Step])
	}
	last, err := rotation.Follow(ctx, ask, before, func(step rotation.Step) { fmt.Fprint(out, says[step]) })
	switch {
	case err == nil:
		_, err = io.WriteString(out, caDone(last))
		return err
	case ctx.Err() != nil && len(last.Waits) > 0:
		return fmt.Errorf("the CA is not rotated yet, and the rotation continues in the background: it waits for %s; "+
			"see `rookery status` and the log there", strings.Join(last.Waits, ", "))
	case ctx.Err() != nil:
		return errors.New("the CA is not rotated yet, " +
			"and the rotation continues in the background while there is a leader; see `rookery status`")
	case last.Step == rotation.Exchange && !errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("%w\nThe rotation continues in the background. Older kubeconfigs expire with the old CA: "+
			"if you use one, run `rookery kubeconfig` on a peer", err)
	}
	return fmt.Errorf("see how far the rotation of the CA is: %w\nIt continues in the background", err)
}

// caDone is what to say at the end.
func caDone(now rotation.Progress) string {
	var b strings.Builder
	if now.Step == rotation.Done {
		b.WriteString("The old CA has ended. For machines that are no peers, make new kubeconfigs: rookery kubeconfig\n")
	} else {
		fmt.Fprintf(&b, "Every peer has it. The old CA ends on %s, or before that by: rookery rotate ca --finish\n", now.Until.Local().Format(time.DateTime))
	}
	if len(now.Off) > 0 {
		fmt.Fprintf(&b, "These peers are off, and get the new CA when they are back: %s\n", strings.Join(now.Off, ", "))
	}
	return b.String()
}
