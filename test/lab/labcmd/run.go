package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/test/lab"
)

// runCommand is made for `go test -exec`.
func runCommand() *cobra.Command {
	o := lab.Options{Peers: 1, Blank: true}
	c := &cobra.Command{Use: "run [--system NAME] -- COMMAND...", Short: "Run a command in a new host without a peer, and remove the host", Args: cobra.MinimumNArgs(1)}
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		self, err := os.Executable()
		if err != nil {
			return err
		}
		o.Bin, o.Dir = filepath.Dir(self), filepath.Join(os.TempDir(), fmt.Sprint("rookery-run-", os.Getpid()))
		l, err := lab.Up(c.Context(), o, func(string) {})
		if l != nil {
			defer func() { err = errors.Join(err, lab.Down(context.WithoutCancel(c.Context()), o.Dir)) }()
		}
		if err != nil {
			return err
		}
		wd, err := os.Getwd()
		if err != nil {
			return err
		}
		// By its name: the machine's own, which the command would inherit, has no path in the host.
		return attached(c.Context(), l, l.Hosts[0].Name, append([]string{"env", "--chdir", wd}, args...))
	}
	systemFlag(c, &o)
	c.Flags().StringArrayVar(&o.Env, "env", nil, "a further variable, as NAME=VALUE")
	return c
}

func systemFlag(c *cobra.Command, o *lab.Options) {
	c.Flags().StringVar(&o.System, "system", os.Getenv(lab.SystemVariable),
		"the peers' hosts boot this system, debian13, podman6 or lived-in (default: $"+lab.SystemVariable+", or the machine's own programs)")
}

// attached runs a command in a host with this process's streams.
func attached(ctx context.Context, l *lab.Lab, host string, argv []string) error {
	cmd, err := l.Command(ctx, host, argv...)
	if err != nil {
		return err
	}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	return cmd.Run()
}
