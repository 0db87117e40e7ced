package fleet

import (
	"context"
	"fmt"
	"io"
	"slices"
)

// Replace upgrades peers without SSH: each is sent the program, and restarts by itself.
type Replace struct {
	Version string
	Status  func(ctx context.Context) (Status, error)
	// Send returns when the peer has accepted the program.
	Send func(ctx context.Context, peer string) error
	// Serves is nil when a peer that runs pods answers. Its record has the new version before that.
	Serves func(ctx context.Context, peer string) error
	Out    io.Writer // is told each step, a line each
}

// Run upgrades the named peers one after the other, whichever leads last. It waits until each is well again, and stops
// at the first that fails. It may be interrupted and run again.
func (r Replace) Run(ctx context.Context, names []string) error {
	for left := slices.Clone(names); len(left) > 0; {
		before, err := r.Status(ctx)
		if err != nil {
			return fmt.Errorf("ask for the status: %w", err)
		}
		leads := func(p Peer) bool { return p.Leader && p.Name == left[0] }
		if slices.ContainsFunc(before.Peers, leads) {
			left = append(left[1:], left[0])
		}
		if err := r.one(ctx, left[0], before); err != nil {
			return stoppedAt(left, err)
		}
		left = left[1:]
	}
	return nil
}

func (r Replace) one(ctx context.Context, name string, before Status) error {
	if err := canRestart(before, name); err != nil {
		return err
	}
	fmt.Fprintf(r.Out, "%s: sending rookery %s\n", name, r.Version)
	if err := r.Send(ctx, name); err != nil {
		return err
	}
	fmt.Fprintf(r.Out, "%s: waiting until it is healthy\n", name)
	if err := well(ctx, r.Status, name, r.Version, before); err != nil {
		return err
	}
	if slices.ContainsFunc(before.Peers, func(p Peer) bool { return p.Name == name && p.Witness }) {
		return nil
	}
	return well(ctx, func(ctx context.Context) (Status, error) {
		if err := r.Serves(ctx, name); err != nil {
			return Status{}, err
		}
		return r.Status(ctx)
	}, name, r.Version, before)
}
