package load

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/binds"
	"github.com/rundigitalplatform/rookery/apps/compose/projectdir"
	"github.com/rundigitalplatform/rookery/volume/exposed"
)

// maxCollected is the size of the largest mounted file that [Collect] takes.
const maxCollected = 64 << 10

const dotEnv = ".env"

// Collect returns what a project that was read with these options is made from, to be stored with it: its Compose files
// with those that they include and extend, the variables that these use, and the env files and small text files of its
// directory that its services get. No other variable of the process or of .env is among them. It fails if a Compose
// file cannot be had, as one from standard input.
func (o Options) Collect(model *types.Project) (compose.Files, error) {
	dirs, err := binds.Exposed(model, o.DataDir)
	if err != nil {
		return compose.Files{}, err
	}
	c := collector{exposed: dirs, dir: model.WorkingDir, files: compose.Files{Profiles: slices.Clone(model.Profiles)}}
	c.files.Profiles = slices.DeleteFunc(c.files.Profiles, func(name string) bool { return name == "" })
	for _, path := range model.ComposeFiles {
		name, inside := c.name(path)
		if path == "-" {
			return compose.Files{}, errors.New("a Compose file came from standard input")
		} else if !inside { // its relative paths are those of the project's directory all the same
			name = filepath.Base(path)
		}
		if err := c.addText(name, path); err != nil {
			return compose.Files{}, err
		}
		c.files.Compose = append(c.files.Compose, name)
	}
	for i := 0; i < len(c.files.Files); i++ { // which grows
		for _, name := range projectdir.Included(c.files.Files[i]) {
			c.addIncluded(name)
		}
	}
	for _, name := range model.ServiceNames() {
		if err := c.addEnvFiles(model.Services[name]); err != nil {
			return compose.Files{}, err
		}
	}
	// A .env that is an env_file stays as it is: the service would get what is added to it.
	if variables := usedVariables(model, c.files.Files); variables != "" && !c.has(dotEnv) {
		c.files.Files = append(c.files.Files, compose.File{Name: dotEnv, Text: variables})
	}
	for _, name := range model.ServiceNames() {
		for _, path := range mountedPaths(model, model.Services[name]) {
			c.addMounted(path)
		}
	}
	return c.files, c.files.Validate()
}

type collector struct {
	dir     string
	exposed exposed.Dirs
	files   compose.Files
}

func (c *collector) name(path string) (name string, inside bool) {
	name, err := filepath.Rel(c.dir, path)
	return name, err == nil && filepath.IsLocal(name)
}

func (c *collector) has(name string) bool {
	return slices.ContainsFunc(c.files.Files, func(f compose.File) bool { return f.Name == name })
}

func (c *collector) addText(name, path string) (err error) {
	if info, err := os.Stat(path); err != nil {
		return err
	} else if !info.Mode().IsRegular() { // a pipe gives its text once
		return fmt.Errorf("%s is not a regular file", path)
	}
	content, err := confined(c.exposed, os.ReadFile)(path)
	if err == nil {
		collectWarnings(func() { content, err = plainText(path, content) }) // loading has told of them
	}
	c.files.Files = append(c.files.Files, compose.File{Name: name, Text: string(content)})
	return err
}

func (c *collector) addEnvFiles(service types.ServiceConfig) error {
	for _, file := range service.EnvFiles {
		if name, inside := c.name(file.Path); inside && !c.has(name) {
			if err := c.addText(name, file.Path); err != nil && !errors.Is(err, os.ErrNotExist) { // it was optional
				return err
			}
		}
	}
	return nil
}

// addIncluded takes a file of the project's directory if there is room. A restore names those that are missing.
func (c *collector) addIncluded(name string) {
	before := c.files.Files
	if filepath.IsLocal(name) && !c.has(name) && (c.addText(name, filepath.Join(c.dir, name)) != nil || c.files.Validate() != nil) {
		c.files.Files = before
	}
}

// addMounted takes a file only if all may read it, as they may its copy. Whoever edits the project is asked for the
// others.
func (c *collector) addMounted(path string) {
	name, inside := c.name(path)
	info, err := os.Stat(path)
	if !inside || c.has(name) || err != nil || !info.Mode().IsRegular() || info.Size() > maxCollected {
		return
	}
	content, err := confined(c.exposed, os.ReadFile)(path)
	if err != nil || !utf8.Valid(content) || info.Mode()&0o004 == 0 ||
		len(c.files.JSON())+6*len(content) > compose.MaxFiles { // JSON needs up to 6 bytes for one
		return
	}
	c.files.Files = append(c.files.Files, compose.File{Name: name, Text: string(content), Executable: info.Mode()&0o100 != 0})
}

// mountedPaths are those of the project's directory that a service mounts. The others are empty.
func mountedPaths(model *types.Project, service types.ServiceConfig) (paths []string) {
	for _, mount := range service.Volumes {
		if _, relative := mount.Extensions[compose.RelativeSource]; relative {
			paths = append(paths, mount.Source)
		}
	}
	for _, use := range service.Secrets {
		paths = append(paths, model.Secrets[use.Source].File)
	}
	for _, use := range service.Configs {
		paths = append(paths, model.Configs[use.Source].File)
	}
	return paths
}

// reference matches $$, and the name in $NAME and ${NAME…}.
var reference = regexp.MustCompile(`\$\$|\$\{?([A-Za-z_]\w*)`)

// comment matches a line that is only one.
var comment = regexp.MustCompile(`(?m)^\s*#.*$`)

// usedVariables is a .env file with the variables that the files name, or pass on to a container.
func usedVariables(model *types.Project, files []compose.File) string {
	used := map[string]bool{}
	for _, file := range files {
		for _, match := range reference.FindAllStringSubmatch(comment.ReplaceAllString(file.Text, ""), -1) {
			used[match[1]] = true
		}
	}
	for _, service := range model.Services {
		for name, value := range service.Environment {
			used[name] = used[name] || value != nil && *value == model.Environment[name]
		}
		for _, use := range service.Secrets {
			used[model.Secrets[use.Source].Environment] = true
		}
		for _, use := range service.Configs {
			used[model.Configs[use.Source].Environment] = true
		}
	}
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(used)) {
		if value, set := model.Environment[name]; set && used[name] {
			fmt.Fprintf(&text, "%s=%s\n", name, quoted(value))
		}
	}
	return text.String()
}

var plainValue = regexp.MustCompile(`^[\w./:@,+=-]*$`)

// quoted is a value as a .env file has it.
func quoted(value string) string {
	if plainValue.MatchString(value) {
		return value
	}
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", "$$", "\n", `\n`, "\r", `\r`).Replace(value) + `"`
}
