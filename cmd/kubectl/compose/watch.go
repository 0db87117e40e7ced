package compose

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
	"github.com/rundigitalplatform/rookery/apps/compose/develop"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

func watchCommand(s *session) *cobra.Command {
	var noUp, prune, quiet bool
	c := &cobra.Command{
		Use: "watch [SERVICE...]", Short: "Copy edited files into containers, or rebuild them", Args: cobra.ArbitraryArgs,
		Example: "  rookery compose watch\n  rookery compose watch --no-up web",
		Long: `It builds and starts the services, and then follows their key develop.watch. Ctrl-C leaves them running.
'up --watch' also prints their logs.`,
	}
	f := c.Flags()
	s.yesFlag(f)
	f.BoolVar(&noUp, "no-up", false, "do not build and start the services first")
	f.BoolVar(&prune, "prune", true, "remove the images that a rebuild has replaced from this machine")
	f.BoolVar(&quiet, "quiet", false, "print no progress of builds")
	c.RunE = func(c *cobra.Command, args []string) error {
		ctx := c.Context()
		model, project, err := s.loadAndOpen(ctx, args)
		if err != nil {
			return err
		}
		o := deploy.UpOptions{
			Services: args, Images: deploy.ImageOptions{Progress: s.imageProgress(quiet)},
			IgnoreOrphans: isSet(model, "COMPOSE_IGNORE_ORPHANS"),
		}
		watcher, err := s.listen(model, o)
		if err != nil {
			return err
		}
		defer watcher.Close()
		if !noUp {
			o.Files, o.Agrees, o.Restarts = s.collect(model), s.asker(ctx, s.yes), s.restartAsker(ctx)
			o.Splits, o.Unwatches, o.Found.Ask = s.splitAsker(ctx), s.watchAsker(ctx), s.foundAsker(ctx)
			if err := project.Up(ctx, buildingDeveloped(model), o); err != nil {
				return err
			}
		}
		if s.dryRun {
			return nil
		}
		return s.watch(ctx, watcher, deploy.Development{Model: model, Prune: prune, Progress: o.Images.Progress})
	}
	return c
}

// buildingDeveloped returns a model whose watched services are always built, so that they begin with today's files.
func buildingDeveloped(model *types.Project) *types.Project {
	changed := *model
	changed.Services = types.Services{}
	for name, service := range model.Services {
		if service.Build != nil && service.Develop != nil {
			service.PullPolicy = types.PullPolicyBuild
		}
		changed.Services[name] = service
	}
	return &changed
}

// listen begins to note the changes for the services that an `up` starts.
func (s *session) listen(model *types.Project, up deploy.UpOptions) (*develop.Watcher, error) {
	services, err := deploy.Selection(model, up.Services, up.NoDeps)
	if err != nil {
		return nil, err
	}
	client, err := s.client()
	if err != nil {
		return nil, err
	}
	resolve, err := client.Resolver(model)
	if err != nil {
		return nil, err
	}
	report := s.report()
	return develop.Listen(model, develop.Options{
		Services: services, NoBuild: up.Images.Policy.NoBuild, Resolve: resolve,
		Say:  func(line string) { fmt.Fprintln(s.Out, printable.Line(line)) },
		Warn: func(line string) { report.line("Warning: " + line) },
		Debug: func(line string) {
			if s.verbose {
				report.line(line)
			}
		},
	})
}

// watch acts on changes until ctx ends. It opens the project for itself, because an attached `up` may run beside it.
func (s *session) watch(ctx context.Context, watcher *develop.Watcher, d deploy.Development) (err error) {
	if d.Project, err = s.open(ctx, d.Model.Name); err != nil {
		return err
	}
	d.Stdout, d.Stderr = s.Out, s.ErrOut
	return watcher.Run(ctx, d)
}

// watched is `up --watch`: an attached `up` that watches once the containers have started, and outlasts their ends.
func (u *upFlags) watched(ctx context.Context, s *session, model *types.Project, project *deploy.Project) error {
	watcher, err := s.listen(model, u.UpOptions)
	if err != nil {
		return err
	}
	defer watcher.Close()
	started, tell := make(chan struct{}), u.Started
	u.Started = func(plan *compose.Plan) {
		tell(plan)
		close(started)
	}
	watching, stop := context.WithCancel(ctx)
	ended := make(chan struct{})
	defer func() { stop(); <-ended }()
	go func() {
		defer close(ended)
		select {
		case <-watching.Done():
		case <-started:
			err := s.watch(watching, watcher, deploy.Development{Model: model, Prune: true, Progress: u.Images.Progress})
			if err != nil && watching.Err() == nil {
				s.report().line(fmt.Sprintf("Warning: files are no longer watched: %v", err))
			}
		}
	}()
	if err := u.attached(ctx, s, model, project); err != nil || u.abortOnExit || u.exitCodeFrom != "" {
		return err
	}
	return u.followRevived(ctx, s, model, project)
}

// revivalPoll is how often `up --watch` looks for new logs while no container runs.
const revivalPoll = time.Second

// followRevived prints the logs of the containers that a change starts after all had ended, and stops them after Ctrl-C.
func (u *upFlags) followRevived(ctx context.Context, s *session, model *types.Project, project *deploy.Project) error {
	started, err := deploy.Selection(model, u.Services, u.NoDeps)
	if err != nil {
		return err
	}
	followed, err := u.followed(model, started)
	if err != nil {
		return err
	}
	var last atomic.Int64 // the time of the latest line, in Unix nanoseconds
	last.Store(time.Now().UnixNano())
	o := deploy.LogOptions{Services: followed, Follow: true, Line: func(c container.Container, at time.Time, text string) {
		last.Store(max(last.Load(), at.UnixNano()))
		u.logs.line(c, at, text)
	}}
	for backoff.Sleep(ctx, revivalPoll) {
		if o.Since = time.Unix(0, last.Load()+1); len(followed) == 0 {
			continue
		}
		if err := project.Logs(ctx, o); err != nil && ctx.Err() == nil {
			return err
		}
	}
	s.report().line("Gracefully stopping... (press Ctrl+C again to force)")
	if err := stopAfterUp(ctx, project, started, u.Wait.Grace); err != nil {
		return err
	}
	return deploy.Exit(interruptedCode)
}
