package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/test/lab"
)

// partVerbs break one part of a host, and cure it.
func partVerbs(dir *string) []*cobra.Command {
	return []*cobra.Command{
		verb(dir, "disk HOST read-only|stalled|frozen|full|missing|ok|rotten [VOLUME/FILE]",
			"Break or cure the disk under a peer's data directory", cobra.RangeArgs(2, 3), disk),
		verb(dir, "link FROM TO cut|one-way|lossy|flapping|ok", "Break or cure the link between two hosts", cobra.ExactArgs(3),
			func(ctx context.Context, l *lab.Lab, args []string) error {
				return l.SetLink(ctx, args[0], args[1], lab.State(args[2]))
			}),
		verb(dir, "podman HOST hung|broken|ok", "Break or cure a host's Podman", cobra.ExactArgs(2),
			func(ctx context.Context, l *lab.Lab, args []string) error {
				return l.SetPodman(ctx, args[0], lab.State(args[1]))
			}),
		verb(dir, "memory HOST exhausted|ok", "Leave a peer no free memory, or give it back", cobra.ExactArgs(2),
			func(ctx context.Context, l *lab.Lab, args []string) error {
				return l.SetMemory(ctx, args[0], lab.State(args[1]))
			}),
	}
}

func disk(ctx context.Context, l *lab.Lab, args []string) error {
	switch rotten, named := args[1] == "rotten", len(args) == 3; {
	case rotten != named:
		return errors.New("rotten needs VOLUME/FILE, and the other states take none")
	case rotten:
		return l.RotFile(ctx, args[0], args[2])
	}
	return l.SetDisk(ctx, args[0], lab.State(args[1]))
}

// verb is a command for a lab that runs.
func verb(dir *string, use, short string, args cobra.PositionalArgs, do func(context.Context, *lab.Lab, []string) error) *cobra.Command {
	return &cobra.Command{Use: use, Short: short, Args: args, RunE: func(c *cobra.Command, args []string) error {
		l, err := lab.Open(*dir)
		if err != nil {
			return err
		}
		return do(c.Context(), l, args)
	}}
}
