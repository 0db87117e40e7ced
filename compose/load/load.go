// Package load reads Compose files into a project, with the flags, variables and default files of `docker compose`.
// The parsing is compose-go's. This package adds text encodings, the library's warnings as values, and the mark
// [compose.RelativeSource]. It reads local files only.
package load

import (
	"context"
	"errors"
	"io"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/paths"
	"github.com/compose-spec/compose-go/v2/types"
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
	// all other services, because a service's translation depends on them.
	Services []string
	// Environment is that of the process, as KEY=value.
	Environment []string
	Stdin       io.Reader

	// NoInterpolation leaves variables as they are written, and NoEnvFiles does not read the services' env_file.
	// They are for `config`, and the latter for verbs that only need the names in a project.
	NoInterpolation, NoEnvFiles bool
}

// Project reads the project. The warnings are for the user, and are also returned with an error.
func Project(ctx context.Context, o Options) (project *types.Project, warnings []string, err error) {
	po, err := cli.NewProjectOptions(o.Files, cli.WithWorkingDirectory(o.Directory), cli.WithEnv(o.Environment),
		cli.WithEnvFiles(o.EnvFiles...), cli.WithDotEnv, cli.WithConfigFileEnv, cli.WithDefaultConfigPath,
		cli.WithEnvFiles(o.EnvFiles...), cli.WithDotEnv, cli.WithName(o.Name), cli.WithResolvedPaths(false))
	if err != nil {
		return nil, nil, err
	}
	if len(po.ConfigPaths) == 0 {
		return nil, nil, ErrNoFile
	}
	model, err := po.LoadModel(ctx)
	if err != nil {
		return nil, nil, err
	}
	dir, err := po.GetWorkingDir()
	if err != nil {
		return nil, nil, err
	}
	markRelative(model)
	if err := paths.ResolveRelativePaths(model, dir, nil); err != nil {
		return nil, nil, err
	}
	options := &loader.Options{Profiles: o.Profiles}
	options.SetProjectName(model["name"].(string), true)
	project, err = loader.ModelToProject(model, options, types.ConfigDetails{WorkingDir: dir, Environment: po.Environment})
	return project, nil, err
}
