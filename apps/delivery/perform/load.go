package perform

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
	"github.com/rundigitalplatform/rookery/apps/compose/load"
	"github.com/rundigitalplatform/rookery/apps/compose/translate"
)

// load reads the files as the project of this name. Without one, it has the name in the files if that leads to the
// namespace, as my_app does to my-app, and else the namespace's. What is wrong with the files is a refusal.
func (p *project) load(ctx context.Context, name string, files compose.Files) (*types.Project, error) {
	options, err := p.unpack(files)
	if err != nil {
		return nil, err
	}
	options.DefaultName = p.namespace
	model, warnings, err := load.Project(ctx, options)
	if err == nil && (name != "" && model.Name != name || translate.Namespace(model.Name) != p.namespace) {
		if options.Name = name; translate.Namespace(name) != p.namespace {
			options.Name = p.namespace
		}
		if model.Name != p.namespace {
			p.Finding(compose.Finding{Path: "name", Message: fmt.Sprintf("is %s, and the project is called %s, after its namespace",
				model.Name, options.Name)})
		}
		model, warnings, err = load.Project(ctx, options)
	}
	for _, warning := range warnings {
		p.Finding(compose.Finding{Severity: compose.Warning, Message: warning})
	}
	if errors.Is(err, load.ErrNoFile) {
		err = errors.New("no file is called compose.yaml: add one")
	}
	if err != nil {
		return nil, &deploy.RefusedError{Findings: []compose.Finding{{Severity: compose.Refusal, Message: err.Error()}}}
	}
	return model, nil
}

// unpack writes the files into the project's directory, and returns the options that read them and nothing else.
func (p *project) unpack(files compose.Files) (load.Options, error) {
	options := load.Options{Directory: p.dir, Profiles: files.Profiles}
	if err := files.Validate(); err != nil {
		return options, err
	}
	for _, file := range files.Files {
		path, mode := filepath.Join(p.dir, file.Name), fs.FileMode(0o644)
		if file.Executable {
			mode = 0o755
		}
		if err := writeFile(p.dir, path, file.Text, mode); err != nil {
			return options, fmt.Errorf("write %s: %w", file.Name, err)
		}
	}
	for _, name := range files.Compose {
		options.Files = append(options.Files, filepath.Join(p.dir, name))
	}
	options.Environment = []string{"PWD=."} // so that ${PWD}/data is the project's, and no path of a peer
	if i := slices.IndexFunc(files.Files, func(f compose.File) bool { return f.Name == ".env" }); i >= 0 {
		// `rookery compose up` stores its own PWD. Loading reports a .env that cannot be read.
		if variables, _, _ := load.Variables(".env", []byte(files.Files[i].Text), nil); variables["PWD"] != "" {
			options.Environment = []string{"PWD=" + variables["PWD"]}
		}
	}
	return options, nil
}

// writeFile gives the file and its directories below top their modes whatever the umask is, since containers get those.
func writeFile(top, path, text string, mode fs.FileMode) error {
	err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), mode), os.Chmod(path, mode))
	for dir := filepath.Dir(path); err == nil && len(dir) >= len(top); dir = filepath.Dir(dir) {
		err = os.Chmod(dir, 0o755)
	}
	return err
}
