package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
	"github.com/rundigitalplatform/rookery/apps/compose/images"
	"github.com/rundigitalplatform/rookery/apps/compose/survey"
)

// imageFlags are those of `up` and `run` about pulls and builds.
type imageFlags struct {
	images.Policy
	quiet bool
}

func (i *imageFlags) addFlags(f *pflag.FlagSet) {
	f.BoolVar(&i.Build, "build", false, "build the images first, even if the peers have them")
	choiceFlag(f, &i.Pull, "pull", "when to pull images", "policy", "always", "missing", "never")
	f.BoolVar(&i.quiet, "quiet-pull", false, "print no progress of pulls and builds")
	f.BoolVar(&i.quiet, "quiet-build", false, "as --quiet-pull")
}

func (i *imageFlags) options(s *session) deploy.ImageOptions {
	return deploy.ImageOptions{Policy: i.Policy, Progress: s.imageProgress(i.quiet)}
}

func pullCommand(s *session) *cobra.Command {
	var o images.PullOptions
	var quiet, dependencies bool
	c := &cobra.Command{
		Use: "pull [SERVICE...]", Short: "Pull the images of services, for the next up", Args: cobra.ArbitraryArgs,
		Example: "  rookery compose pull && rookery compose up -d",
		RunE: func(c *cobra.Command, args []string) error {
			return s.withImages(c.Context(), args, dependencies, s.imageProgress(quiet), "pulled",
				func(found *survey.Survey, services []string) error {
					return found.Pull(c.Context(), services, o)
				})
		},
	}
	f := c.Flags()
	s.yesFlag(f)
	f.BoolVarP(&quiet, "quiet", "q", false, "print no progress")
	f.BoolVar(&dependencies, "include-deps", false, "also those of the services that these depend on")
	f.BoolVar(&o.IgnoreBuildable, "ignore-buildable", false, "leave out the images that can be built")
	f.BoolVar(&o.IgnoreFailures, "ignore-pull-failures", false, "pull what can be pulled, and succeed")
	f.Var(choice{&o.Policy, []string{"missing", "always"}}, "policy", "in place of each pull_policy: missing, always")
	return c
}

func buildCommand(s *session) *cobra.Command {
	var o images.BuildOptions
	var progress string
	var dependencies bool
	c := &cobra.Command{
		Use: "build [SERVICE...]", Short: "Build the images of services, for the next up", Args: cobra.ArbitraryArgs,
		Example: "  rookery compose build --build-arg VERSION=2 web",
		Long:    "This machine's Podman builds them, and the peers get them.",
		RunE: func(c *cobra.Command, args []string) error {
			s.progress = cmp.Or(progress, s.progress)
			output := s.imageProgress(o.Quiet)
			if output != nil {
				output = s.Out // as in Docker Compose, a build's output is the result of this verb
			}
			return s.withImages(c.Context(), args, dependencies, output, "built",
				func(found *survey.Survey, services []string) error {
					return found.Build(c.Context(), services, o)
				})
		},
	}
	f := c.Flags()
	s.yesFlag(f)
	f.StringArrayVar(&o.Args, "build-arg", nil, "set an ARG, as `NAME=VALUE`, or NAME for its value here")
	f.StringArrayVar(&o.SSH, "ssh", nil, "give the build an SSH agent or `key`; default is this user's agent")
	f.BoolVar(&o.NoCache, "no-cache", false, "use no layers of earlier builds")
	f.BoolVar(&o.Pull, "pull", false, "pull newer base images")
	f.BoolVar(&o.Push, "push", false, "push the images to their registries")
	f.BoolVarP(&o.Quiet, "quiet", "q", false, "print no progress")
	f.BoolVar(&dependencies, "with-dependencies", false, "also those of the services that these depend on")
	f.Var(choice{&progress, []string{"auto", "tty", "plain", "json", "quiet"}}, "progress", "as the flag before the verb")
	missingFlags(f, "it is BuildKit's, and Podman builds here", "builder", "check", "print", "provenance", "sbom", "memory,m")
	return c
}

func pushCommand(s *session) *cobra.Command {
	var o images.PushOptions
	var quiet, dependencies bool
	c := &cobra.Command{
		Use: "push [SERVICE...]", Short: "Push the built images of services to their registries", Args: cobra.ArbitraryArgs,
		Example: "  rookery compose build web && rookery compose push web",
		Long:    "This machine's Podman pushes them, with this user's logins.",
		RunE: func(c *cobra.Command, args []string) error {
			return s.withImages(c.Context(), args, dependencies, s.imageProgress(quiet), "pushed",
				func(found *survey.Survey, services []string) error {
					return found.Push(c.Context(), services, o)
				})
		},
	}
	f := c.Flags()
	s.yesFlag(f)
	f.BoolVarP(&quiet, "quiet", "q", false, "print no progress")
	f.BoolVar(&dependencies, "include-deps", false, "also those of the services that these depend on")
	f.BoolVar(&o.IgnoreFailures, "ignore-push-failures", false, "push what can be pushed, and succeed")
	return c
}

// withImages loads the project, and has act pull, build or push the images of the named services.
func (s *session) withImages(ctx context.Context, named []string, dependencies bool, progress io.Writer, done string,
	act func(*survey.Survey, []string) error) error {
	model, _, err := s.loadAndOpen(ctx, named)
	if err != nil {
		return err
	}
	services, err := deploy.Selection(model, named, !dependencies)
	if errors.Is(err, deploy.ErrNoService) { // as in Docker Compose, there is nothing to do
		s.report().Finding(compose.Finding{Severity: compose.Warning, Message: err.Error()})
		return nil
	} else if err != nil {
		return err
	}
	if s.dryRun {
		s.report().Progress("Images of", strings.Join(services, ", "), "would be "+done)
		return nil
	}
	client, err := s.client()
	if err != nil {
		return err
	}
	found, err := client.Survey(ctx, model, progress)
	if err != nil {
		return err
	}
	return act(found, services)
}

type imageRow struct{ ContainerName, Repository, Tag, ID, Peer string }

func imagesCommand(s *session) *cobra.Command {
	var quiet bool
	var format string
	c := &cobra.Command{
		Use: "images [SERVICE...]", Short: "List the images of the containers", Args: cobra.ArbitraryArgs,
		Example: "  rookery compose images",
	}
	c.Flags().BoolVarP(&quiet, "quiet", "q", false, "print only their IDs")
	choiceFlag(c.Flags(), &format, "format", "the output", "table", "json")
	c.RunE = func(c *cobra.Command, args []string) error {
		_, project, err := s.find(c.Context(), args)
		if err != nil {
			return err
		}
		containers, err := project.Containers(c.Context(), args)
		if err != nil {
			return err
		}
		var rows []imageRow
		for _, container := range containers {
			r := imageRow{ContainerName: container.Name, Repository: container.Image(), Tag: "latest", Peer: container.Peer}
			if i := strings.LastIndexAny(r.Repository, ":/"); i >= 0 && r.Repository[i] == ':' {
				r.Repository, r.Tag = r.Repository[:i], r.Repository[i+1:]
			}
			if r.ID = container.Status.ImageID[strings.LastIndex(container.Status.ImageID, ":")+1:]; !quiet && format != "json" {
				r.ID = fmt.Sprintf("%.12s", r.ID)
			}
			rows = append(rows, r)
		}
		if quiet {
			return printLines(s.Out, rows, func(r imageRow) string { return r.ID })
		}
		return printList(s.Out, format, rows, "{{.ContainerName}}\t{{.Repository}}\t{{.Tag}}\t{{.ID}}\t{{.Peer}}")
	}
	return c
}
