package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
)

func pauseCommand(s *session) *cobra.Command {
	return s.freezeCommand("pause", "Freeze the processes of services", (*deploy.Project).Pause)
}

func unpauseCommand(s *session) *cobra.Command {
	return s.freezeCommand("unpause", "Let paused services go on", (*deploy.Project).Unpause)
}

func (s *session) freezeCommand(verb, short string, do func(*deploy.Project, context.Context, []string) error) *cobra.Command {
	return &cobra.Command{
		Use: verb + " [SERVICE...]", Short: short, Args: cobra.ArbitraryArgs, Example: "  rookery compose " + verb + " db",
		RunE: func(c *cobra.Command, args []string) error {
			model, project, err := s.find(c.Context(), args)
			if err != nil {
				return err
			}
			defer project.FlushFiles(c.Context())
			return do(project, c.Context(), enabled(model, args))
		},
	}
}

func waitCommand(s *session) *cobra.Command {
	var down bool
	c := &cobra.Command{
		Use: "wait [SERVICE...]", Short: "Wait until containers have ended", Args: cobra.ArbitraryArgs,
		Example: "  rookery compose wait tests", Long: "It exits with the code of the last one.",
		RunE: func(c *cobra.Command, args []string) error {
			model, project, err := s.findEach(c.Context(), args)
			if err != nil {
				return err
			}
			code := 0
			err = project.Await(c.Context(), enabled(model, args), func(one container.Container) {
				code = one.ExitCode
				fmt.Fprintf(s.Out, "container %q exited with status code %d\n", one.ID, code)
			})
			if err == nil && down {
				err = project.Down(c.Context(), deploy.DownOptions{})
			}
			return cmp.Or(err, deploy.Exit(code))
		},
	}
	c.Flags().BoolVar(&down, "down-project", false, "then remove all containers of the project")
	return c
}

func createCommand(s *session) *cobra.Command {
	u := upFlags{UpOptions: deploy.UpOptions{NoStart: true}}
	c := &cobra.Command{
		Use: "create [SERVICE...]", Short: "Create containers, and leave them stopped", Args: cobra.ArbitraryArgs,
		Example: "  rookery compose create && rookery compose start",
		RunE: func(c *cobra.Command, args []string) error {
			f := c.Flags()
			if err := errors.Join(incompatible(f, "no-recreate", "force-recreate"), incompatible(f, "build", "no-build")); err != nil {
				return err
			}
			return u.run(c, s, args)
		},
	}
	u.addCreateFlags(c.Flags(), s)
	return c
}

func scaleCommand(s *session) *cobra.Command {
	u := upFlags{detach: true}
	c := &cobra.Command{
		Use: "scale SERVICE=N...", Short: "Run so many replicas of services", Args: cobra.MinimumNArgs(1),
		Example: "  rookery compose scale web=3", Long: "The containers that stay are left alone. The next up goes by the files again.",
		RunE: func(c *cobra.Command, args []string) error {
			var services []string
			for _, arg := range args {
				name, _, _ := strings.Cut(arg, "=")
				services = append(services, name)
			}
			u.scale = args
			return u.run(c, s, services)
		},
	}
	c.Flags().BoolVar(&u.NoDeps, "no-deps", false, "do not start the services that these depend on")
	return c
}

func volumesCommand(s *session) *cobra.Command {
	type volumeRow struct{ Driver, Name, Scope string }
	var format string
	var quiet bool
	c := &cobra.Command{
		Use: "volumes [SERVICE...]", Short: "List the named volumes", Args: cobra.ArbitraryArgs, Example: "  rookery compose volumes",
		Long: "'rookery volumes -n PROJECT' says where each is, and how large.",
		RunE: func(c *cobra.Command, args []string) error {
			_, project, err := s.findEach(c.Context(), args)
			if err != nil {
				return err
			}
			names, err := project.Volumes(c.Context(), args)
			if err != nil {
				return err
			}
			var rows []volumeRow
			for _, name := range names {
				rows = append(rows, volumeRow{"local", name, "local"})
			}
			if quiet {
				return printLines(s.Out, rows, func(r volumeRow) string { return r.Name })
			}
			return printRows(s.Out, format, rows, "{{.Driver}}\t{{.Name}}")
		},
	}
	c.Flags().StringVar(&format, "format", "table", "table, json, or a Go `template`, which may begin with table")
	c.Flags().BoolVarP(&quiet, "quiet", "q", false, "print only their names")
	return c
}
