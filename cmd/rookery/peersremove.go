package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/peer/routes/removal"
)

func peersRemoveCommand() *cobra.Command {
	var yes bool
	c := &cobra.Command{Use: "remove NAME", Short: "Take a peer that is gone for good out of the cluster",
		Long: `Removes a dead peer, and says what becomes of each volume that is on it. If data
would be left behind, it asks first when it is run at a terminal.`,
		Example: "  rookery peers remove pi3", Aliases: []string{"rm", "delete"},
		Args: cobra.ExactArgs(1), ValidArgsFunction: completePeers,
		RunE: func(c *cobra.Command, args []string) error {
			client, err := dial()
			if err != nil {
				return err
			}
			r := peerRemoval{client: client, name: peerArgument(args[0]), out: c.OutOrStdout(), errOut: c.ErrOrStderr()}
			if in := c.InOrStdin(); !yes && cli.IsTerminal(in) {
				r.answers = interruptible(c.Context(), in)
			}
			return r.run(c.Context())
		}}
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	return c
}

// peerRemoval takes a peer out of the cluster, after it has said what that means for the volumes there.
type peerRemoval struct {
	client      *adminapi.Client
	name        string
	out, errOut io.Writer
	answers     io.Reader // nil: nobody is asked
}

func (r peerRemoval) run(ctx context.Context) error {
	volumes, err := removal.Volumes(ctx, r.client, r.name)
	if err != nil {
		fmt.Fprintf(r.errOut, "It is not known which volumes are on %s (%v): look at `rookery volumes` afterwards.\n", r.name, err)
	}
	leftBehind := false
	for _, v := range volumes {
		fmt.Fprintf(r.out, "Volume %s %s.\n", v.Shown(), fateText(v, time.Now()))
		if v.Unfenced {
			warnOfNoLease(r.out, r.name)
		}
		leftBehind = leftBehind || v.AtRisk()
	}
	// A peer that cannot say has no such schedule, or `status` tells why.
	if s, err := r.client.BackupSchedule(ctx); err == nil && strings.HasPrefix(s.To, r.name+":") {
		fmt.Fprintf(r.out, "The site's backups are in %s. Keep that disk, and choose another destination with "+
			"`rookery backup schedule DESTINATION`.\n", s.To)
		leftBehind = true
	}
	if leftBehind && r.answers != nil {
		fmt.Fprintf(r.errOut, "Data may be left behind on %s, which cannot come back as this peer. Remove it? (yes/no) ", r.name)
		if err := r.confirm(ctx); err != nil {
			return err
		}
	}
	if err := r.client.RemovePeer(ctx, r.name); err != nil {
		return fmt.Errorf("remove peer: %w", err)
	}
	fmt.Fprintf(r.out, "peer %s is removed; its key is refused from now on\n", r.name)
	return nil
}

// confirm is an error unless the answer is yes. Ctrl-C ends it, although it does not end the read.
func (r peerRemoval) confirm(ctx context.Context) error {
	answer := make(chan bool, 1)
	go func() { answer <- cli.Agreed(r.answers) }()
	select {
	case yes := <-answer:
		if yes {
			return nil
		}
	case <-ctx.Done():
	}
	return fmt.Errorf("peer %s is not removed, because the answer was not \"yes\"", r.name)
}

// fateText completes a sentence that begins with the volume.
func fateText(v removal.Volume, now time.Time) string {
	const files = "its files stay on that machine's disk"
	switch v.Fate {
	case removal.Local:
		return "is local and is lost with the peer; " + files
	case removal.FailsOver:
		if v.Copy.Synchronous {
			return "fails over to its synchronous copy on " + v.Copy.Peer
		}
		text := fmt.Sprintf("fails over to its copy on %s (%s old)", v.Copy.Peer, ago(max(now.Sub(*v.Copy.At), 0)))
		if v.Unprotected {
			text += ", without the later writes: it was not synchronous"
		}
		return text
	case removal.Outdated:
		return fmt.Sprintf("has only an outdated copy (on %s, %s old) and waits: `rookery volumes promote %s` fails "+
			"over to it, without the later writes", v.Copy.Peer, ago(max(now.Sub(*v.Copy.At), 0)), v.Shown())
	case removal.Unknown:
		return fmt.Sprintf("waits for %s, whose copy is in an unknown state (%s); %s", v.Copy.Peer, v.Copy.Unknown, files)
	}
	return "has no copy and is lost with the peer; " + files
}
