package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/volume"
)

// surveyTimeout bounds the look at the volumes before a peer is removed: their copies are asked, and some may be silent.
const surveyTimeout = 20 * time.Second

func peersRemoveCommand() *cobra.Command {
	var yes bool
	c := &cobra.Command{Use: "remove NAME", Short: "Take a peer that is gone for good out of the cluster",
		Long: `Removes a dead peer, and says what becomes of each volume that is on it. If data
would be left behind, it asks first when it is run at a terminal.`,
		Args: cobra.ExactArgs(1), ValidArgsFunction: completePeers,
		RunE: func(c *cobra.Command, args []string) error {
			client, err := dial()
			if err != nil {
				return err
			}
			r := peerRemoval{client: client, name: args[0], out: c.OutOrStdout(), errOut: c.ErrOrStderr()}
			if in, ok := c.InOrStdin().(*os.File); ok && !yes && term.IsTerminal(int(in.Fd())) {
				r.answers = in
			}
			return r.run(c.Context())
		}}
	c.Flags().BoolVar(&yes, "yes", false, "do not ask")
	return c
}

// peerRemoval takes a peer out of the cluster, after it has said what that means for the volumes there.
type peerRemoval struct {
	client      *admin.Client
	name        string
	out, errOut io.Writer
	answers     io.Reader // nil: nobody is asked
}

func (r peerRemoval) run(ctx context.Context) error {
	volumes, err := r.volumes(ctx)
	if err != nil {
		fmt.Fprintf(r.errOut, "It is not known which volumes are on %s (%v): look at `rookery volumes` afterwards.\n", r.name, err)
	}
	leftBehind := false
	for _, v := range volumes {
		fate, goesOn := fateOf(v, time.Now())
		fmt.Fprintf(r.out, "Volume %s %s.\n", cmp.Or(v.Claim, v.Name), fate)
		if v.Unfenced {
			warnOfNoLease(r.out, r.name)
		}
		leftBehind = leftBehind || !goesOn || v.Unfenced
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
	go func() { answer <- agreed(r.answers) }()
	select {
	case yes := <-answer:
		if yes {
			return nil
		}
	case <-ctx.Done():
	}
	return fmt.Errorf("peer %s is not removed, because the answer was not \"yes\"", r.name)
}

// volumes returns those that are on the peer. It returns none for a peer that is alive, whose removal will be refused.
func (r peerRemoval) volumes(ctx context.Context) ([]admin.Volume, error) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	peers, err := r.client.Peers(ctx)
	if err != nil {
		return nil, fmt.Errorf("list peers: %w", err)
	}
	if slices.ContainsFunc(peers, func(p admin.PeerInfo) bool { return p.Name == r.name && p.State == admin.Alive }) {
		return nil, nil
	}
	all, err := r.client.Volumes(ctx)
	if err != nil {
		return nil, fmt.Errorf("list volumes: %w", err)
	}
	return slices.DeleteFunc(all, func(v admin.Volume) bool { return v.Peer != r.name }), nil
}

// fateOf says what becomes of a volume when its peer is removed, and whether it goes on by itself from a copy in sync.
func fateOf(v admin.Volume, now time.Time) (fate string, goesOn bool) {
	const files = "its files stay on that machine's disk"
	if v.Kind != volume.KindReplicated {
		return "is local and goes with the peer; " + files, false
	}
	var inSync, outdated, silent *admin.VolumeCopy
	for i := range v.Copies {
		switch c := &v.Copies[i]; {
		case c.Unknown != "":
			silent = c
		case c.At == nil:
		case c.Outdated:
			outdated = newerCopy(outdated, c)
		default:
			inSync = newerCopy(inSync, c)
		}
	}
	switch {
	case inSync != nil:
		return fmt.Sprintf("goes on from its copy on %s (%s old)", inSync.Peer, ago(max(now.Sub(*inSync.At), 0))), true
	case outdated != nil:
		return fmt.Sprintf("has only an outdated copy (on %s, %s old) and waits: `rookery volumes promote %s` goes on "+
			"from it, without what was written later", outdated.Peer, ago(max(now.Sub(*outdated.At), 0)), cmp.Or(v.Claim, v.Name)), false
	case silent != nil:
		return fmt.Sprintf("waits for %s, of whose copy nothing is known (%s); %s", silent.Peer, silent.Unknown, files), false
	}
	return "has no copy and goes with the peer; " + files, false
}

// newerCopy returns the newer one of two copies; the first may be nil.
func newerCopy(a, b *admin.VolumeCopy) *admin.VolumeCopy {
	if a != nil && !b.At.After(*a.At) {
		return a
	}
	return b
}
