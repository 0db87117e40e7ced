package render

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/delivery/document"
	"github.com/rundigitalplatform/rookery/internal/leaf/yamllimit"
)

// reach is how a Compose file is part of a project.
type reach int

const (
	mainFile reach = iota
	includedFile
	// extendedFile may be another project's, so it is not claimed.
	extendedFile
)

// composeReferences is what the library reads by itself, or resolves against this machine.
type composeReferences struct {
	Include  []any
	Services map[string]struct {
		Extends   any
		Volumes   []any
		LabelFile any `yaml:"label_file"`
	}
	Volumes map[string]struct {
		Options struct{ Device string } `yaml:"driver_opts"`
	}
}

// scanner follows the references of one Compose file, whose paths are relative to dir.
type scanner struct {
	*project
	dir         string
	environment types.Mapping
}

// scan uses a Compose file and those that it includes and extends, before the library reads them.
func (p *project) scan(file, dir string, environment types.Mapping, how reach) error {
	key := fmt.Sprint(file, "\n", dir, how)
	if p.scanned[key] { // the library reports a cycle
		return nil
	}
	p.scanned[key] = true
	real, content, err := p.peek(file)
	if err != nil {
		return err
	}
	if p.used[real] = true; how != extendedFile {
		p.claims[real] = true
	}
	in, err := p.decrypt(file, content)
	if err != nil {
		return err
	} else if in.locked || in.encrypted && how != mainFile {
		return fmt.Errorf("%s is encrypted as a whole: move its secrets to an encrypted .env or env_file", file)
	}
	documents, err := document.Parse(in.content)
	if errors.Is(err, yamllimit.ErrExceeded) { // the library reports what is malformed
		return fmt.Errorf("%s: %w", file, err)
	}
	for _, top := range documents {
		var references composeReferences
		_ = top.Decode(&references) // likewise; the rest is decoded
		if err := (scanner{p, dir, environment}).follow(references, how); err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
	}
	return nil
}

func (s scanner) follow(references composeReferences, how reach) error {
	var errs []error
	for _, include := range references.Include {
		if how != extendedFile {
			errs = append(errs, s.include(include))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(references.Services)) {
		service := references.Services[name]
		extends, _ := service.Extends.(map[string]any)
		files, err := s.paths(extends["file"])
		for _, file := range files {
			errs = append(errs, s.scan(file, path.Dir(file), s.environment, extendedFile))
		}
		labels, badLabels := s.paths(service.LabelFile)
		for _, file := range labels {
			errs = append(errs, s.useFile(file))
		}
		errs = append(errs, err, badLabels, s.checkHome(name, service.Volumes))
	}
	for _, name := range slices.Sorted(maps.Keys(references.Volumes)) {
		if device := s.text(references.Volumes[name].Options.Device); strings.HasPrefix(device, ".") ||
			strings.HasPrefix(device, "~") {
			errs = append(errs, fmt.Errorf("volumes.%s: write the device %s as an absolute path of the peers", name, device))
		}
	}
	return cmp.Or(errs...)
}

func (s scanner) include(entry any) error {
	fields, isLong := entry.(map[string]any)
	if !isLong {
		fields = map[string]any{"path": entry}
	}
	files, badFiles := s.paths(fields["path"])
	dirs, badDir := s.paths(fields["project_directory"])
	envFiles, badEnvFiles := s.paths(fields["env_file"])
	if err := cmp.Or(badFiles, badDir, badEnvFiles); err != nil || len(files) == 0 {
		return err
	}
	if _, _, err := s.resolve(files[0]); err != nil {
		return err
	}
	dir := append(dirs, path.Dir(files[0]))[0]
	if fields["env_file"] == nil {
		envFiles = []string{path.Join(dir, ".env")}
	}
	environment := s.environment.Clone()
	for _, file := range slices.Backward(envFiles) { // later ones win
		if err := s.mergeEnvFile(environment, file, true); err != nil {
			return err
		}
	}
	for _, file := range files {
		if err := s.scan(file, dir, environment, includedFile); err != nil {
			return err
		}
	}
	return nil
}

// paths takes one path, a list of them, or nothing.
func (s scanner) paths(value any) (paths []string, _ error) {
	values, isList := value.([]any)
	if !isList {
		values = []any{value}
	}
	for _, value := range values {
		switch name := s.text(value); {
		case name == "", name == "/dev/null", strings.Contains(name, "://"), strings.HasPrefix(name, "git@"):
		case s.unknown(name):
			return nil, fmt.Errorf("%s depends on a variable, so it cannot be read for every site: give it a value", name)
		default:
			paths = append(paths, joinUnlessAbsolute(s.dir, name))
		}
	}
	return paths, nil
}

// text is a string with its variables filled in, or "". The library reports what is wrong with them.
func (s scanner) text(value any) string {
	text, _ := value.(string)
	text, _ = s.interpolate(text, s.environment.Resolve, template.WithoutLogging)
	return text
}

func (s scanner) checkHome(service string, mounts []any) error {
	for _, mount := range mounts {
		if long, is := mount.(map[string]any); is {
			mount = long["source"]
		}
		if source, _, _ := strings.Cut(s.text(mount), ":"); strings.HasPrefix(source, "~") {
			return fmt.Errorf("services.%s.volumes: a source has no home directory: write %s as an absolute path",
				service, source)
		}
	}
	return nil
}
