package render

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/go-git/go-git/v5/plumbing/format/gitignore"
	"sigs.k8s.io/kustomize/api/konfig"

	"github.com/rundigitalplatform/rookery/apps/delivery/document"
)

const (
	// ignoreFile has the name that Flux gives it, and the syntax of .gitignore.
	ignoreFile = ".sourceignore"
	chartFile  = "Chart.yaml"
)

// walk finds the units at Options.Path. Its own unit has the links and ignore files on the way, and its warnings.
type walk struct {
	*unit
	found []*unit
	seen  map[string]bool // what links may lead to again
}

func (w *walk) start() error {
	real, info, err := w.resolve(path.Join(".", w.Path))
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w in this revision: check the source's path", err)
	} else if err != nil {
		return err
	} else if !info.IsDir() {
		return w.namedFile(real)
	}
	var above []string
	for dir := real; dir != "."; {
		dir = path.Dir(dir)
		above = append(above, dir)
	}
	var rules []gitignore.Pattern
	for _, dir := range slices.Backward(above) {
		if rules, err = w.rules(dir, rules); err != nil {
			return err
		}
	}
	return w.directory(real, rules)
}

// namedFile takes a file that is the path itself, whatever its name ends in.
func (w *walk) namedFile(file string) error {
	_, content, err := w.peek(file)
	switch name := path.Base(file); {
	case slices.Contains(konfig.RecognizedKustomizationFileNames(), name):
		w.add(kustomizeUnit, file)
	case name == chartFile, path.Ext(name) == ".tgz":
		w.add(chartUnit, file)
	case slices.Contains(cli.DefaultFileNames, name), looksLikeCompose(content):
		w.add(composeUnit, file)
	default:
		w.add(manifestUnit, file)
	}
	return err
}

func (w *walk) add(kind unitKind, file string) {
	if !w.seen[file] {
		w.seen[file] = true
		w.found = append(w.found, w.newUnit(kind, file))
	}
}

func (w *walk) directory(dir string, rules []gitignore.Pattern) error {
	if w.seen[dir] {
		return nil
	}
	w.seen[dir] = true
	rules, err := w.rules(dir, rules)
	if err != nil {
		return err
	}
	first := func(names ...string) string {
		return w.firstOf(dir, slices.DeleteFunc(slices.Clone(names), func(name string) bool {
			return ignored(rules, path.Join(dir, name))
		})...)
	}
	kustomization, chart := first(konfig.RecognizedKustomizationFileNames()...), first(chartFile)
	project := first(cli.DefaultFileNames...)
	switch {
	case kustomization != "":
		w.shadowed(kustomization, chart, project)
		w.add(kustomizeUnit, kustomization)
		return nil
	case chart != "":
		w.shadowed(chart, project)
		w.add(chartUnit, chart)
		return nil
	case project != "":
		w.add(composeUnit, project)
	}
	entries, err := fs.ReadDir(w.root.FS(), dir)
	for _, entry := range entries {
		if name := path.Join(dir, entry.Name()); entry.Name()[0] != '.' && err == nil {
			err = w.entry(name, rules)
		}
	}
	return err
}

func (w *walk) shadowed(by string, files ...string) {
	for _, file := range files {
		if file != "" {
			w.warn("%s is left out, because of the %s beside it: give it a directory of its own", file, path.Base(by))
		}
	}
}

func (w *walk) entry(name string, rules []gitignore.Pattern) error {
	probe := w.newUnit(manifestUnit, name) // a link is only used if it leads to something
	real, info, err := probe.resolve(name)
	isManifest := hasManifestName(name)
	switch {
	case ignored(rules, name) && (err != nil || !info.IsDir()):
		return nil
	case err != nil && isManifest:
		return err
	case err != nil:
		w.warn("%v, and is left out", err)
		return nil
	case !info.IsDir() && !isManifest:
		if hasManifestName(strings.TrimSuffix(name, ".txt")) { // as Notepad saves it
			w.warn("%s is left out: remove .txt from its name, or list it in %s", name, ignoreFile)
		}
		return nil
	}
	before := len(w.found)
	if !info.IsDir() {
		w.add(manifestUnit, real)
	} else if real == name || !ignored(rules, name+"/.") {
		err = w.directory(real, rules)
	}
	if len(w.found) > before {
		maps.Copy(w.used, probe.used)
	}
	return err
}

func hasManifestName(name string) bool {
	return slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(path.Ext(name)))
}

// rules adds those of a directory's ignore file.
func (w *walk) rules(dir string, outer []gitignore.Pattern) ([]gitignore.Pattern, error) {
	if !w.has(path.Join(dir, ignoreFile)) {
		return outer, nil
	}
	content, err := w.read(path.Join(dir, ignoreFile))
	var domain []string
	if dir != "." {
		domain = strings.Split(dir, "/")
	}
	rules := slices.Clip(outer)
	for line := range strings.SplitSeq(string(document.Text(content)), "\n") {
		if strings.TrimSpace(line) != "" && line[0] != '#' {
			rules = append(rules, gitignore.ParsePattern(line, domain))
		}
	}
	return rules, err
}

// ignored is asked about files only. So an exception works also below a directory that is left out, as in Flux.
func ignored(rules []gitignore.Pattern, name string) bool {
	return gitignore.NewMatcher(rules).Match(strings.Split(name, "/"), false)
}
