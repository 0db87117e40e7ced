package load

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"strings"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose"
)

// The formats of an env_file that this package adds to the library's.
const (
	// rawFormat is that of `docker run --env-file`: no quotes, no escapes, no variables.
	rawFormat = "raw"
	// textFormat stands in for the default format, and reads it in any encoding.
	textFormat = "text"
)

// withPWD sets PWD, which files use and sudo removes.
func withPWD(o *cli.ProjectOptions) (err error) {
	if _, set := o.Environment["PWD"]; !set {
		o.Environment["PWD"], err = os.Getwd()
	}
	return err
}

// withDotEnv is cli.WithDotEnv for files in any encoding. A variable that is set already keeps its value.
func (o reading) withDotEnv(found *cli.ProjectOptions) error {
	variables := types.Mapping{}
	for _, path := range found.EnvFiles {
		content, err := o.ReadFile(path)
		if err != nil {
			return fmt.Errorf("read the env file: %w", err)
		}
		if err := o.parseText(bytes.NewReader(content), path, variables, found.Environment.Resolve); err != nil {
			return err
		}
	}
	found.Environment.Merge(variables)
	return nil
}

// Variables parses the content of a .env file. It can refer to the environment, and then to its own variables.
func Variables(path string, content []byte, environment types.Mapping) (_ types.Mapping, warnings []string, err error) {
	variables := types.Mapping{}
	b := budget{ctx: context.Background()}
	warnings = collectWarnings(func() { err = b.parseText(bytes.NewReader(content), path, variables, environment.Resolve) })
	return variables, warnings, err
}

// withEnvFiles adds the variables of each service's env_file to its environment.
func (o reading) withEnvFiles(project *types.Project) (*types.Project, error) {
	dotenv.RegisterFormat(rawFormat, o.rereading(o.parseRaw))
	dotenv.RegisterFormat(textFormat, o.rereading(o.parseText))
	for _, file := range envFilesOf(project) {
		if err := o.standIn(file, project.ComposeFiles[0]); err != nil {
			return nil, err
		}
	}
	o.excuseUnnamed(project)
	replaceFormat(project, "", textFormat)
	project, err := project.WithServicesEnvironmentResolved(false)
	if err != nil {
		return nil, err
	}
	replaceFormat(project, textFormat, "")
	return project, nil
}

// excuseUnnamed makes the missing env files of services that were not named optional, and notes them.
func (o Options) excuseUnnamed(project *types.Project) {
	missing := map[string]string{}
	for name, service := range project.Services {
		for _, file := range envFilesIn(service) {
			if _, err := os.Stat(file.Path); !o.isNamed(name) && bool(file.Required) && os.IsNotExist(err) {
				file.Required, missing[name] = false, file.Path
			}
		}
	}
	if len(missing) > 0 {
		extend(project, compose.MissingEnvFiles, missing)
	}
}

// standIn gives a missing file a format that yields StandIn's variables, and a path that the library can open.
func (o Options) standIn(file *types.EnvFile, existing string) error {
	if _, err := os.Stat(file.Path); o.StandIn == nil || !bool(file.Required) || !os.IsNotExist(err) {
		return nil
	}
	variables, err := o.StandIn(file.Path)
	file.Path, file.Format = existing, "in place of "+file.Path
	dotenv.RegisterFormat(file.Format, func(_ io.Reader, _ string, into map[string]string, _ func(string) (string, bool)) error {
		maps.Copy(into, variables)
		return nil
	})
	return err
}

// rereading gives a parser what ReadFile returns, in place of the file that the library has opened.
func (o Options) rereading(parse dotenv.Parser) dotenv.Parser {
	return func(_ io.Reader, path string, variables map[string]string, lookup func(string) (string, bool)) error {
		content, err := o.ReadFile(path)
		if err != nil {
			return fmt.Errorf("read the env file: %w", err)
		}
		return parse(bytes.NewReader(content), path, variables, lookup)
	}
}

func replaceFormat(project *types.Project, from, to string) {
	for _, file := range envFilesOf(project) {
		if file.Format == from {
			file.Format = to
		}
	}
}

func envFilesOf(project *types.Project) (all []*types.EnvFile) {
	for _, service := range project.Services {
		all = append(all, envFilesIn(service)...)
	}
	return all
}

func envFilesIn(service types.ServiceConfig) (all []*types.EnvFile) {
	add := func(files []types.EnvFile) {
		for i := range files {
			all = append(all, &files[i])
		}
	}
	add(service.EnvFiles)
	for _, hook := range service.PreStart {
		add(hook.EnvFiles)
	}
	return all
}

func (b *budget) parseText(r io.Reader, path string, variables map[string]string, lookup func(string) (string, bool)) error {
	text, err := b.readText(r, path)
	if err != nil {
		return err
	}
	if err := checkLines(text); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	counted := b.counting(func(name string) (string, bool) {
		if value, set := lookup(name); set {
			return value, true
		}
		return types.Mapping(variables).Resolve(name)
	})
	// Without the line feed, the library misreads a last line that is only a name.
	err = dotenv.ParseWithFormat(strings.NewReader(text+"\n"), path, variables, counted, dotenv.DotEnv)
	if err := b.spend(0); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return err
}

func (b *budget) parseRaw(r io.Reader, path string, variables map[string]string, lookup func(string) (string, bool)) error {
	text, err := b.readText(r, path)
	if err != nil {
		return err
	}
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimLeft(line, " \t")
		if line == "" || line[0] == '#' {
			continue
		}
		name, value, set := strings.Cut(line, "=")
		if name == "" || strings.ContainsAny(name, " \t") {
			return fmt.Errorf("%s: line %d: %q is not the name of a variable: write NAME=value", path, i+1, name)
		}
		if !set {
			value, set = lookup(name)
		}
		if set {
			variables[name] = value
		}
	}
	return nil
}

func (b *budget) readText(r io.Reader, path string) (string, error) {
	content, err := io.ReadAll(r)
	if err != nil {
		return "", fmt.Errorf("read the env file: %w", err)
	}
	if err := b.spend(len(content)); err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	content, err = plainText(path, content)
	return string(content), err
}
