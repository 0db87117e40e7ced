package compose

import (
	"bufio"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

func downCommand(s *session) *cobra.Command {
	var o deploy.DownOptions
	var rmi string
	c := &cobra.Command{
		Use: "down [SERVICE...]", Short: "Stop and remove containers, and keep their data", Args: cobra.ArbitraryArgs,
		Example: "  rookery compose down\n  rookery compose -p shop down -v",
		Long: `Live folders become ordinary ones, with the current data.

The namespace and the claims stay. -v deletes the claims of named and anonymous volumes, never those of bind
mounts such as ./data or of external volumes. For a day, 'rookery volumes restore' brings a deleted claim back.`,
	}
	f := c.Flags()
	f.BoolVarP(&o.Volumes, "volumes", "v", false, "delete the named and anonymous volumes too")
	f.BoolVar(&o.RemoveOrphans, "remove-orphans", false, "remove also the services that the files no longer have")
	timeoutFlag(f, &o.Grace)
	f.Var(choice{&rmi, []string{"local", "all"}}, "rmi",
		"remove the images too, unless other workloads use them: local for builds without the key image, or all")
	c.RunE = func(c *cobra.Command, args []string) error {
		model, project, err := s.find(c.Context(), args)
		if err != nil {
			return err
		}
		o.Model, o.Services = model, args
		o.RemoveOrphans = o.RemoveOrphans || !f.Changed("remove-orphans") && isSet(model, "COMPOSE_REMOVE_ORPHANS")
		if rmi != "" {
			return project.DownWithImages(c.Context(), o, deploy.ImageRemoval{All: rmi == "all", Progress: s.imageProgress(false)})
		}
		return project.Down(c.Context(), o)
	}
	return c
}

func stopCommand(s *session) *cobra.Command {
	var grace *int64
	c := &cobra.Command{
		Use: "stop [SERVICE...]", Short: "Stop services", Args: cobra.ArbitraryArgs, Example: "  rookery compose stop web",
		Long: "They keep their files and logs, and stay stopped over a reboot, a drain and a failover. Live folders stay mounted.",
		RunE: func(c *cobra.Command, args []string) error {
			model, project, err := s.find(c.Context(), args)
			if err != nil {
				return err
			}
			defer project.FlushFiles(c.Context())
			return project.Stop(c.Context(), enabled(model, args), grace)
		},
	}
	timeoutFlag(c.Flags(), &grace)
	return c
}

func startCommand(s *session) *cobra.Command {
	var wait deploy.Wait
	var timeout uint
	c := &cobra.Command{
		Use: "start [SERVICE...]", Short: "Start services that were stopped or have ended", Args: cobra.ArbitraryArgs,
		Example: "  rookery compose start web",
		RunE: func(c *cobra.Command, args []string) error {
			model, project, err := s.findToRestart(c.Context(), args)
			if err != nil {
				return err
			}
			wait.Timeout = time.Duration(timeout) * time.Second
			defer project.FlushFiles(c.Context())
			return project.Start(c.Context(), deploy.Scope{Named: args, Enabled: enabled(model, nil)}, wait)
		},
	}
	waitFlags(c.Flags(), &wait.Healthy, &timeout)
	return c
}

func restartCommand(s *session) *cobra.Command {
	var grace *int64
	var noDeps bool
	c := &cobra.Command{
		Use: "restart [SERVICE...]", Short: "Restart services", Args: cobra.ArbitraryArgs,
		Example: "  rookery compose restart web",
		Long:    "Edits of the Compose file, and of mounted files that are no live folders, need up.",
		RunE: func(c *cobra.Command, args []string) error {
			model, project, err := s.findToRestart(c.Context(), args)
			if err != nil {
				return err
			}
			defer project.FlushFiles(c.Context())
			return project.Restart(c.Context(), deploy.Scope{Named: args, Enabled: enabled(model, nil)}, noDeps, grace)
		},
	}
	c.Flags().BoolVar(&noDeps, "no-deps", false, "do not restart the services that depend on these with restart: true")
	timeoutFlag(c.Flags(), &grace)
	return c
}

func killCommand(s *session) *cobra.Command {
	var signal string
	var orphans bool
	c := &cobra.Command{
		Use: "kill [SERVICE...]", Short: "Stop services at once, or send them a signal", Args: cobra.ArbitraryArgs,
		Example: "  rookery compose kill -s HUP proxy",
		Long:    "A container that ends by the signal stays ended, whatever its restart policy.",
		RunE: func(c *cobra.Command, args []string) error {
			model, project, err := s.find(c.Context(), args)
			if err == nil && strings.HasSuffix(strings.ToUpper(signal), "HUP") { // by which programs read their files again
				err = showEdits(c.Context(), project, model, args)
			}
			if err != nil {
				return err
			}
			if orphans {
				model = nil
			}
			return project.Kill(c.Context(), enabled(model, args), signal)
		},
	}
	c.Flags().StringVarP(&signal, "signal", "s", "SIGKILL", "the `signal`, by name or number")
	c.Flags().BoolVar(&orphans, "remove-orphans", false, "also for the services that the files no longer have")
	return c
}

func rmCommand(s *session) *cobra.Command {
	var o deploy.RemoveOptions
	var force bool
	c := &cobra.Command{
		Use: "rm [SERVICE...]", Short: "Remove services that are stopped, and ended containers of run", Args: cobra.ArbitraryArgs,
		Example: "  rookery compose rm -f -s web",
	}
	c.Flags().BoolVarP(&force, "force", "f", false, "do not ask")
	c.Flags().BoolVarP(&o.Stop, "stop", "s", false, "stop the containers first")
	c.Flags().BoolVarP(&o.Anonymous, "volumes", "v", false, "delete their anonymous volumes too")
	o.Confirm = func(containers []string) bool {
		if len(containers) == 0 {
			s.report().line("No stopped containers")
			return false
		}
		if force {
			return true
		}
		fmt.Fprintf(s.ErrOut, "Going to remove %s. Are you sure? [y/N] ", printable.Text(strings.Join(containers, ", ")))
		answer, _ := bufio.NewReader(s.In).ReadString('\n') // no answer is no
		answer = strings.ToLower(strings.TrimSpace(answer))
		return answer == "y" || answer == "yes"
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		model, project, err := s.find(c.Context(), args)
		if err != nil {
			return err
		}
		return project.Remove(c.Context(), enabled(model, args), o)
	}
	return c
}
