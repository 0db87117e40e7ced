package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	mobyterm "github.com/moby/term"
	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
)

func attachCommand(s *session) *cobra.Command {
	var index int
	var noStdin, proxy bool
	var keys string
	c := &cobra.Command{
		Use: "attach SERVICE", Short: "Connect this terminal to a container that runs", Args: cobra.ExactArgs(1),
		Example: "  rookery compose attach minecraft",
	}
	f := c.Flags()
	f.IntVar(&index, "index", 0, "the `number` of the replica")
	f.BoolVar(&noStdin, "no-stdin", false, "do not give it the standard input")
	f.BoolVar(&proxy, "sig-proxy", true, "send it SIGINT when this command is interrupted")
	f.StringVar(&keys, "detach-keys", "ctrl-p,ctrl-q", "the `keys` that leave a container with a terminal running")
	c.RunE = func(c *cobra.Command, args []string) error {
		escape, err := mobyterm.ToBytes(keys)
		if err != nil {
			return fmt.Errorf("--detach-keys: %w", err)
		}
		_, project, err := s.findEach(c.Context(), args)
		if err != nil {
			return err
		}
		container, err := project.Container(c.Context(), args[0], index)
		if err != nil || s.dryRun {
			return err
		}
		stdin, tty := container.Spec.Stdin, container.Spec.TTY
		streams, inTerminal := terminalFlags{interactive: stdin && !noStdin, tty: tty}.streams(s)
		ctx, detach := context.WithCancel(c.Context())
		defer detach()
		if streams.Tty {
			streams.Stdin = detacher{mobyterm.NewEscapeProxy(streams.Stdin, escape), detach}
		}
		err = inTerminal(func() error { return project.Attach(ctx, container, streams) })
		switch {
		case c.Context().Err() != nil && proxy && !tty:
			return cmp.Or(project.Signal(context.WithoutCancel(ctx), container, "INT"), deploy.Exit(interruptedCode))
		case c.Context().Err() == nil && ctx.Err() != nil:
			return nil
		}
		return err
	}
	return c
}

// detacher calls detach when its reader has met the keys for that.
type detacher struct {
	io.Reader
	detach func()
}

func (d detacher) Read(b []byte) (int, error) {
	n, err := d.Reader.Read(b)
	if errors.As(err, new(mobyterm.EscapeError)) {
		d.detach()
	}
	return n, err
}
