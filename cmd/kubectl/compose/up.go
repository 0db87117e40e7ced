package compose

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
)

// upFlags are those of `up` that the library does not take as they are.
type upFlags struct {
	deploy.UpOptions
	images      imageFlags
	logs        logPrinter
	detach      bool
	watch       bool
	waitSeconds uint
	scale       []string

	attach, noAttach            []string
	attachDependencies          bool
	abortOnExit, abortOnFailure bool
	discardEdits                bool
	exitCodeFrom                string
}

func upCommand(s *session) *cobra.Command {
	var u upFlags
	c := &cobra.Command{
		Use: "up [SERVICE...]", Short: "Create and start containers", Args: cobra.ArbitraryArgs,
		Example: "  rookery compose up -d\n  rookery compose up -d --wait --build web\n  rookery compose up --dry-run",
		Long: `Changes only what differs from the files, and starts what was stopped or has ended. Without -d it follows the
logs, and Ctrl-C stops the containers.`,
	}
	u.addCreateFlags(c.Flags(), s)
	u.addFlags(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		f := c.Flags()
		attaching := []string{
			"abort-on-container-exit", "abort-on-container-failure", "exit-code-from", "attach", "attach-dependencies",
		}
		if err := errors.Join(
			incompatible(f, "detach", attaching...), incompatible(f, "wait", append(attaching, "no-start")...),
			incompatible(f, "abort-on-container-failure", "abort-on-container-exit"),
			incompatible(f, "attach", "attach-dependencies"),
			incompatible(f, "no-recreate", "force-recreate", "always-recreate-deps", "renew-anon-volumes"),
			incompatible(f, "build", "no-build"), incompatible(f, "watch", "detach", "wait", "no-start"),
		); err != nil {
			return err
		}
		return u.run(c, s, args)
	}
	return c
}

// run brings these services up, or all.
func (u *upFlags) run(c *cobra.Command, s *session, args []string) error {
	model, project, err := s.loadAndOpen(c.Context(), args)
	if err != nil {
		return err
	}
	if err := scale(model, u.scale); err != nil {
		return err
	}
	u.Services, u.Images, u.Wait.Timeout = args, u.images.options(s), time.Duration(u.waitSeconds)*time.Second
	u.RemoveOrphans = u.RemoveOrphans || !c.Flags().Changed("remove-orphans") && isSet(model, "COMPOSE_REMOVE_ORPHANS")
	u.IgnoreOrphans = isSet(model, "COMPOSE_IGNORE_ORPHANS")
	u.Files, u.Agrees, u.Restarts = s.collect(model), s.asker(c.Context(), s.yes), s.restartAsker(c.Context())
	u.Splits, u.Console = s.splitAsker(c.Context()), s.consoleOptions(c.Context(), model, u.discardEdits)
	u.Found.Ask, u.Unwatches = s.foundAsker(c.Context()), s.watchAsker(c.Context())
	u.Started = func(plan *compose.Plan) { s.tellSurvival(c.Context(), plan) }
	if u.detach || u.Wait.Healthy || u.NoStart || s.dryRun {
		return project.Up(c.Context(), model, u.UpOptions)
	}
	if u.watch {
		return u.watched(c.Context(), s, model, project)
	}
	return u.attached(c.Context(), s, model, project)
}

// addCreateFlags adds those that `up` shares with `create`.
func (u *upFlags) addCreateFlags(f *pflag.FlagSet, s *session) {
	f.BoolVar(&u.RemoveOrphans, "remove-orphans", false, "remove the services that the files no longer have")
	f.BoolVar(&u.ForceRecreate, "force-recreate", false, "replace the containers even if nothing has changed")
	f.BoolVar(&u.NoRecreate, "no-recreate", false, "leave containers that exist as they are")
	f.StringArrayVar(&u.scale, "scale", nil, "run this many replicas, as `SERVICE=N`")
	u.images.addFlags(f)
	f.BoolVar(&u.images.NoBuild, "no-build", false, "build no image, even if one is missing")
	foldersFlag(f, &u.Folders)
	f.Var(choice{&u.Found.Answer, []string{deploy.UseFound, deploy.IgnoreFound}}, "found",
		"use: give the services the data that this machine's disks have from an earlier installation; ignore: begin without it")
	f.BoolVar(&u.discardEdits, "discard-edits", false, "undo the edits in the console that these files lack")
	f.BoolVarP(&s.yes, "yes", "y", false, "do not ask before replicating new absolute paths, or giving more of the machine")
}

func (u *upFlags) addFlags(f *pflag.FlagSet) {
	f.BoolVarP(&u.detach, "detach", "d", false, "return when the containers have started")
	waitFlags(f, &u.Wait.Healthy, &u.waitSeconds)
	f.BoolVar(&u.NoDeps, "no-deps", false, "do not start, nor wait for, the services that these depend on")
	f.BoolVar(&u.RecreateDeps, "always-recreate-deps", false, "replace the containers of the dependencies too")
	f.BoolVar(&u.NoStart, "no-start", false, "create the services, and leave them stopped")
	f.BoolVarP(&u.RenewAnonymous, "renew-anon-volumes", "V", false, "give the services new anonymous volumes")
	timeoutFlag(f, &u.Wait.Grace)
	f.StringArrayVar(&u.attach, "attach", nil, "follow only the logs of this `service`")
	f.StringArrayVar(&u.noAttach, "no-attach", nil, "do not follow the logs of this `service`")
	f.BoolVar(&u.attachDependencies, "attach-dependencies", false, "follow the logs of the dependencies too")
	f.BoolVar(&u.abortOnExit, "abort-on-container-exit", false, "stop all containers when one ends")
	f.BoolVar(&u.abortOnFailure, "abort-on-container-failure", false, "stop all containers when one fails")
	f.StringVar(&u.exitCodeFrom, "exit-code-from", "", "as --abort-on-container-exit, with the exit code of this `service`")
	u.logs.addFlags(f)
	f.BoolVar(&u.logs.timestamps, "timestamps", false, "print the time of each line")
	f.BoolVarP(&u.watch, "watch", "w", false, "copy edited files into the containers, or rebuild them, as watch does")
	missingFlags(f, "leave it out", "menu")
}

func waitFlags(f *pflag.FlagSet, healthy *bool, timeout *uint) {
	f.BoolVar(healthy, "wait", false, "return when the containers run and are healthy")
	f.UintVar(timeout, "wait-timeout", 0, "fail if that takes more than these `seconds`")
}

// scale carries out --scale.
func scale(model *types.Project, values []string) error {
	for _, value := range values {
		name, number, _ := strings.Cut(value, "=")
		n, err := strconv.ParseUint(number, 10, 31)
		if err != nil {
			return fmt.Errorf("cannot scale %s: write it as SERVICE=N", value)
		}
		service, err := model.GetService(name)
		if err != nil {
			return fmt.Errorf("cannot scale %s: %w", value, err)
		}
		service.SetScale(int(n))
		model.Services[name] = service
	}
	return nil
}
