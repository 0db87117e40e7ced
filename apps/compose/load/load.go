// Package load reads Compose files into a project, with the flags, variables and default files of `docker compose`.
// The parsing is compose-go's. This package adds text encodings, limits, the library's warnings as values, and the
// marks [compose.RelativeSource] and [compose.SecretVariables]. It reads local files only.
package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/volume/exposed"
)

// ErrNoFile says that no Compose file was named, and that none was found.
var ErrNoFile = errors.New("no Compose file in this directory or above it: name one with -f")

// Options are the global flags of `docker compose`, and the process that they were given to.
type Options struct {
	Files     []string // -f; "-" is Stdin
	Name      string   // -p
	Directory string   // --project-directory
	EnvFiles  []string // --env-file
	Profiles  []string // --profile
	// Services are named on the command line. They must exist, and their profiles are enabled. The project still has
	// all other services, because a service's translation depends on them. Those may lack an env_file, which
	// [compose.MissingEnvFiles] then says, and may have the container_name of another.
	Services []string
	// Environment is that of the process, as KEY=value.
	Environment []string
	Stdin       io.Reader

	// NoInterpolation leaves variables as they are written, and NoEnvFiles does not read the services' env_file.
	// They are for `config`, and the latter for verbs that only need the names in a project.
	NoInterpolation, NoEnvFiles bool
	// These are for `config` too. They leave out the schema, the checks across keys, the defaults that keys imply, and
	// making paths absolute.
	NoValidation, NoConsistency, NoNormalization, NoPathResolution bool

	// DataDir is that of the peer on this machine, for root. It tells which symlinks may be a container's. A project
	// that needs one to leave that container's directory is refused, except with NoEnvFiles.
	DataDir string
	// Accept, if not nil, is for a project that will be applied, and needs DataDir. It may refuse the paths and privileges
	// of the machine that the project has never had, if containers can write a file that it is made from.
	Accept func(file string, gains []string) error
	// DefaultName stands in for the directory's name, where neither the files nor a variable name the project.
	DefaultName string
	// ReadFile, if not nil, reads Files and the env files. What they include and extend is read by the library.
	ReadFile func(path string) ([]byte, error)
	// Refer, if not nil, may refuse a path before the library reads or resolves it. path has its variables filled in, and
	// may be relative to dir. key is include, its project_directory or env_file, extends, label_file, volumes or device.
	Refer func(key, dir, path string) error
	// StandIn, if not nil, gives the variables of a required env_file that does not exist.
	StandIn func(path string) (types.Mapping, error)
	// Substitute, if not nil, fills in the variables of each string in place of [template.Substitute].
	Substitute func(string, template.Mapping) (string, error)
	// Secret, if not nil, tells whether a variable's value is secret, whatever its name is.
	Secret func(value string) bool
}

// reading is one call of [Project].
type reading struct {
	Options
	*budget
	inputs  *inputs
	exposed exposed.Dirs // those that the peer knows
}

// Project reads the project. The warnings are for the user, and are also returned with an error.
// Calls take turns, because the library logs its warnings through a global logger.
func Project(ctx context.Context, o Options) (project *types.Project, warnings []string, err error) {
	warnings = collectWarnings(func() {
		defer wrongType(&err)
		project, err = read(ctx, reading{Options: o, budget: &budget{ctx: ctx}, inputs: &inputs{}})
	})
	return project, warnings, err
}

// Uninterpolated merges the files as [Project] does, but leaves their variables as they are written. So a port or a
// number may be any text, which a project could not hold. Profiles and Services select nothing.
func Uninterpolated(ctx context.Context, o Options) (model map[string]any, warnings []string, err error) {
	o.NoInterpolation = true
	warnings = collectWarnings(func() {
		defer wrongType(&err)
		r := reading{Options: o, budget: &budget{ctx: ctx}, inputs: &inputs{}}
		var details types.ConfigDetails
		if details, _, err = r.prepare(); err == nil {
			model, _, err = merge(ctx, r, details)
		}
	})
	return model, warnings, err
}

// wrongType is deferred, because the library asserts the types of some values before it has validated them.
func wrongType(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("a value in the Compose files has the wrong type: %v", cause)
	}
}

// prepare finds, reads and scans the files. secrets is the value of [compose.SecretVariables].
func (o *reading) prepare() (details types.ConfigDetails, secrets map[string]types.Mapping, _ error) {
	if o.ReadFile == nil {
		o.ReadFile = o.inputs.read
	}
	if o.Substitute == nil {
		o.Substitute = template.Substitute
	}
	found, err := discover(*o)
	if err != nil {
		return details, nil, err
	}
	details.Environment = found.Environment
	if details.WorkingDir, err = found.GetWorkingDir(); err != nil {
		return details, nil, err
	}
	if details.ConfigFiles, err = o.readFiles(found.ConfigPaths); err != nil {
		return details, nil, err
	}
	if secrets, err = o.scan(details); err != nil {
		return details, nil, err
	}
	for i, file := range details.ConfigFiles {
		details.ConfigFiles[i].Content = quoteScalars(file.Content, findMisfits(file.Content).scalars)
	}
	return details, secrets, nil
}

func read(ctx context.Context, o reading) (*types.Project, error) {
	details, secrets, err := o.prepare()
	if err != nil {
		return nil, err
	}
	project, err := o.parse(ctx, details)
	if err != nil {
		return nil, err
	}
	if len(secrets) > 0 {
		extend(project, compose.SecretVariables, secrets)
	}
	return o.complete(project, details.ConfigFiles)
}

// parse is the library's part.
func (o *reading) parse(ctx context.Context, details types.ConfigDetails) (project *types.Project, err error) {
	if !o.NoEnvFiles {
		if o.exposed, err = exposed.Read(o.DataDir); err != nil {
			return nil, err
		}
	}
	err = o.frozen(func() (err error) {
		defer wrongType(&err)
		model, options, err := merge(ctx, *o, details)
		if err != nil {
			return err
		}
		if options.Profiles, err = profiles(o.Options, model, details.Environment); err != nil {
			return err
		}
		project, err = toProject(model, options, details)
		return err
	})
	return project, err
}

func extend(project *types.Project, key string, value any) {
	if project.Extensions == nil {
		project.Extensions = types.Extensions{}
	}
	project.Extensions[key] = value
}

// complete does what the library leaves to its caller.
func (o reading) complete(project *types.Project, files []types.ConfigFile) (*types.Project, error) {
	for _, file := range files {
		project.ComposeFiles = append(project.ComposeFiles, file.Filename)
	}
	for _, volume := range project.Volumes { // files offer NFS or a bind by variables that may be unset
		maps.DeleteFunc(volume.DriverOpts, func(_, value string) bool { return value == "" })
	}
	if o.NoEnvFiles {
		return project, nil
	}
	// Package deploy checks all that it starts, also against the cluster.
	named := slices.DeleteFunc(project.ServiceNames(), func(name string) bool { return !o.isNamed(name) })
	if err := CheckContainerNames(project, named); err != nil && !o.NoConsistency {
		return nil, err
	}
	if err := o.confine(project); err != nil {
		return nil, err
	}
	return o.withEnvFiles(project)
}

// isNamed tells whether the command is about a service by its name, or about all.
func (o Options) isNamed(service string) bool {
	return len(o.Services) == 0 || slices.Contains(o.Services, service)
}

// CheckContainerNames fails if two of these services have the same container_name.
func CheckContainerNames(project *types.Project, services []string) error {
	holders := map[string]string{}
	for _, service := range services {
		name := project.Services[service].ContainerName
		if holder := holders[name]; name != "" && holder != "" {
			return fmt.Errorf("services.%s: container name %q is already in use by service %s: "+
				"choose another, or name only one of the two in the command", service, name, holder)
		}
		holders[name] = service
	}
	return nil
}

// discover finds the Compose files and the variables. A .env here may name the files, and the one beside them is read
// after it, as by Docker Compose.
func discover(o reading) (*cli.ProjectOptions, error) {
	envFiles := func(found *cli.ProjectOptions) error {
		if named := found.Environment["COMPOSE_ENV_FILES"]; len(o.EnvFiles) == 0 && named != "" {
			return cli.WithEnvFiles(strings.Split(named, ",")...)(found)
		}
		return cli.WithEnvFiles(o.EnvFiles...)(found)
	}
	found, err := cli.NewProjectOptions(o.Files,
		cli.WithWorkingDirectory(o.Directory), cli.WithName(o.Name), cli.WithEnv(o.Environment), withPWD,
		envFiles, o.withDotEnv, cli.WithConfigFileEnv, cli.WithDefaultConfigPath, envFiles, o.withDotEnv)
	if err == nil && len(found.ConfigPaths) == 0 {
		return nil, ErrNoFile
	}
	return found, err
}

// merge makes one model of the files and of those that they include and extend, with absolute paths. It also returns
// the library's options, which by then have the project's name.
func merge(ctx context.Context, o reading, details types.ConfigDetails) (map[string]any, *loader.Options, error) {
	var options *loader.Options
	model, err := loader.LoadModelWithContext(ctx, details, func(set *loader.Options) {
		options = set
		set.ResolvePaths, set.SkipResolveEnvironment, set.SkipInterpolation = false, true, o.NoInterpolation
		set.SkipValidation, set.SkipConsistencyCheck, set.SkipNormalization = o.NoValidation, o.NoConsistency, o.NoNormalization
		set.ResourceLoaders = []loader.ResourceLoader{noRemotes{}}
		set.Interpolate.Substitute = o.substitute
		if name := cmp.Or(o.Name, details.Environment[consts.ComposeProjectName]); name != "" {
			set.SetProjectName(name, true)
		} else { // a name in the files replaces this one
			set.SetProjectName(loader.NormalizeProjectName(cmp.Or(o.DefaultName, filepath.Base(details.WorkingDir))), false)
		}
	})
	if name, _ := options.GetProjectName(); err != nil && name == "" {
		return nil, nil, fmt.Errorf("%w (the directory's name gives no project name: set one with -p)", err)
	} else if err != nil {
		return nil, nil, nameUnknownKeys(err)
	}
	if o.NoPathResolution {
		return model, options, nil
	}
	if !o.NoInterpolation {
		markRelative(model)
	}
	return model, options, resolvePaths(model, details.WorkingDir)
}

// profiles returns the active profiles: those of the flag or else of the variable, and those that the named services
// need.
func profiles(o Options, model map[string]any, environment types.Mapping) ([]string, error) {
	active := slices.Clone(o.Profiles)
	if len(active) == 0 {
		active = strings.Fields(strings.ReplaceAll(environment[consts.ComposeProfiles], ",", " "))
	}
	services, _ := model["services"].(map[string]any)
	for _, name := range o.Services {
		service, exists := services[name].(map[string]any)
		if !exists {
			return nil, fmt.Errorf("no such service: %s", name)
		}
		var its types.ServiceConfig
		if err := loader.Transform(service["profiles"], &its.Profiles); err != nil {
			return nil, fmt.Errorf("services.%s.profiles: %w", name, err)
		}
		if !its.HasProfile(active) {
			active = append(active, its.Profiles...)
		}
	}
	return active, nil
}
