package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/outdated"
	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
	"github.com/rundigitalplatform/rookery/apps/compose/load"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/cmd/internal/failover"
	"github.com/rundigitalplatform/rookery/cmd/internal/handover"
)

// session is one command line: the flags that all verbs share, and where they print.
type session struct {
	genericiooptions.IOStreams
	files          load.Options
	cluster        *genericclioptions.ConfigFlags
	dryRun, yes    bool
	ansi, progress string
	verbose        bool
	compatibility  bool
	// shared are the flags that may also stand behind the verb.
	shared   pflag.FlagSet
	printer  *printer
	server   string // the URL of the peer, once there is a client
	failover failover.Finder
	outdated outdated.Detector
}

func (s *session) addFlags(c *cobra.Command) {
	f := c.Flags()
	f.StringArrayVarP(&s.files.Files, "file", "f", nil,
		"a Compose `file`, or - for standard input; later ones override earlier ones")
	f.StringVarP(&s.files.Name, "project-name", "p", "", "the project's `name` (default: that in the file, or of its directory)")
	f.StringVar(&s.files.Directory, "project-directory", "",
		"the `directory` of relative paths (default: that of the first file)")
	f.StringArrayVar(&s.files.EnvFiles, "env-file", nil, "a `file` with variables, in place of .env")
	f.StringArrayVar(&s.files.Profiles, "profile", nil, "enable the services of this `profile`")
	choiceFlag(f, &s.ansi, "ansi", "when to print colours", "auto", "never", "always")
	choiceFlag(f, &s.progress, "progress", "how to print progress", "auto", "tty", "plain", "json", "quiet")
	f.BoolVar(&s.verbose, "verbose", false, "also print each file that watch handles, and how long that took")
	f.BoolVar(&s.compatibility, "compatibility", false, "name the container of a service with one replica PROJECT_SERVICE_1")
	// These change nothing here: a volume or a network takes nothing before its first use, and the cluster does the
	// work side by side.
	f.Int("parallel", -1, "")
	f.Bool("all-resources", false, "")
	hide(f, "parallel", "all-resources")

	s.cluster = genericclioptions.NewConfigFlags(true).WithWrapConfigFn(s.preferToken)
	s.cluster.Namespace, s.cluster.CacheDir = nil, nil
	s.cluster.AddFlags(&s.shared)
	var names []string
	s.shared.VisitAll(func(flag *pflag.Flag) { names, flag.Shorthand = append(names, flag.Name), "" })
	cli.Group(&s.shared, cli.ClusterGroup, names...)
	s.shared.BoolVar(&s.dryRun, "dry-run", false, "say what would be done, and change nothing")
	f.AddFlagSet(&s.shared)
}

// shareFlags gives a verb the shared flags whose names it does not use for something else.
func (s *session) shareFlags(verb *cobra.Command) {
	if cli.IsLocal(verb) {
		verb.Flags().AddFlag(s.shared.Lookup("dry-run"))
	} else {
		verb.Flags().AddFlagSet(&s.shared)
	}
	if verb.ValidArgsFunction == nil && strings.Contains(verb.Use, "SERVICE") {
		verb.ValidArgsFunction = s.completeServices
	}
}

func (s *session) completeServices(c *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	o := s.files
	o.Environment, o.NoEnvFiles, o.Stdin = os.Environ(), true, strings.NewReader("")
	model, _, err := load.Project(c.Context(), o)
	if err != nil || len(args) > 0 && !strings.Contains(c.Use, "[SERVICE...]") {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return append(model.ServiceNames(), model.DisabledServiceNames()...), cobra.ShellCompDirectiveNoFileComp
}

// load reads the project, with the profiles of these services.
func (s *session) load(ctx context.Context, services []string) (*types.Project, error) {
	s.files.DataDir = os.Getenv(handover.DataDir)
	o := s.files
	o.Services, o.Environment, o.Stdin = services, os.Environ(), s.In
	model, warnings, err := load.Project(ctx, o)
	for _, warning := range warnings {
		s.report().line("Warning: " + warning)
	}
	if err == nil && (s.compatibility || isSet(model, "COMPOSE_COMPATIBILITY")) {
		s.nameAsV1(model)
	}
	return model, err
}

// nameAsV1 gives containers the names that version 1 of Docker Compose gave them.
func (s *session) nameAsV1(model *types.Project) {
	for name, service := range model.Services {
		if service.GetScale() > 1 {
			s.report().line(fmt.Sprintf("Warning: --compatibility leaves the hyphens in the names of the replicas of %s", name))
		} else if service.ContainerName == "" {
			service.ContainerName = model.Name + "_" + name + "_1"
			model.Services[name] = service
		}
	}
}

// collect returns the files that are stored with a project; none, with a warning, if they cannot be.
func (s *session) collect(model *types.Project) *compose.Files {
	files, err := s.files.Collect(model)
	if err != nil && !slices.Contains(model.ComposeFiles, "-") {
		s.report().line(fmt.Sprintf("Warning: the console cannot show this project's files: %v", err))
	}
	if err != nil {
		return &compose.Files{}
	}
	return &files
}

// loadAndOpen is for the verbs that need the files.
func (s *session) loadAndOpen(ctx context.Context, services []string) (*types.Project, *deploy.Project, error) {
	if !s.dryRun {
		s.files.Accept = func(file string, gains []string) error { return s.accept(ctx, file, gains) }
	}
	model, err := s.load(ctx, services)
	if err != nil {
		return nil, nil, err
	}
	project, err := s.open(ctx, model.Name)
	return model, project, err
}

// absentService is the error of a name that the cluster does not know, when no file is read. It may have been removed.
type absentService struct{ error }

// find is [session.findEach], but only warns of an absent service. As in Docker Compose, one can be stopped twice.
func (s *session) find(ctx context.Context, services []string) (*types.Project, *deploy.Project, error) {
	model, project, err := s.findEach(ctx, services)
	if errors.As(err, new(absentService)) {
		s.report().line("Warning: " + err.Error())
		err = nil
	}
	return model, project, err
}

// findEach is for the verbs that need only the project's name. As in Docker Compose, -p without -f reads no file, and the
// model is then nil. It is an error if there is no such service.
func (s *session) findEach(ctx context.Context, services []string) (*types.Project, *deploy.Project, error) {
	name := s.files.Name
	if name == "" || len(s.files.Files) > 0 {
		s.files.NoEnvFiles = true
		model, project, err := s.loadAndOpen(ctx, services)
		if name = cmp.Or(name, os.Getenv(consts.ComposeProjectName)); name == "" || !errors.Is(err, load.ErrNoFile) {
			return model, project, err
		}
	}
	if name != loader.NormalizeProjectName(name) {
		return nil, nil, loader.InvalidProjectNameErr(name)
	}
	project, err := s.open(ctx, name)
	if err != nil || len(services) == 0 {
		return nil, project, err
	}
	known, err := project.Services(ctx)
	if i := slices.IndexFunc(services, func(name string) bool { return !slices.Contains(known, name) }); err == nil && i >= 0 {
		has := cmp.Or(strings.Join(known, ", "), "none")
		err = absentService{fmt.Errorf("no such service: %s; project %s has %s", services[i], name, has)}
	}
	return nil, project, err
}

// findToRestart is [session.findEach] with [showEdits].
func (s *session) findToRestart(ctx context.Context, services []string) (*types.Project, *deploy.Project, error) {
	model, project, err := s.findEach(ctx, services)
	if err == nil {
		err = showEdits(ctx, project, model, services)
	}
	return model, project, err
}

// showEdits is for the verbs that Docker's users run after they have edited a mounted file.
func showEdits(ctx context.Context, project *deploy.Project, model *types.Project, services []string) error {
	defer project.FlushFiles(ctx)
	return project.WarnOfEdits(ctx, model, services)
}

func (s *session) open(ctx context.Context, name string) (*deploy.Project, error) {
	client, err := s.client()
	if err != nil {
		return nil, err
	}
	return client.Open(ctx, name)
}

// enabled are the named services; without any, those of the active profiles, or all if there is no model.
func enabled(model *types.Project, named []string) []string {
	if len(named) > 0 || model == nil {
		return named
	}
	return model.ServiceNames()
}

// isSet tells whether one of Compose's switches is on, in the environment or in .env.
func isSet(model *types.Project, variable string) bool {
	value := os.Getenv(variable)
	if model != nil {
		value = model.Environment[variable]
	}
	on, _ := strconv.ParseBool(value)
	return on || strings.EqualFold(value, "y")
}
