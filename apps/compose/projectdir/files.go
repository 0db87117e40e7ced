package projectdir

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// File is one of a project's directory.
type File struct {
	Name    string // its path there
	Content []byte
	Mode    fs.FileMode
	// Owner is nil for the user who writes it.
	Owner *podoptions.Copy
	// Link, if not "", makes it a symlink to that path.
	Link string
}

// addFiles adds the stored files, and those of `secrets` and `configs` that are not stored because not all may read them.
func (n *namespace) addFiles(p *Project) {
	secret := n.secrets[compose.FilesName]
	if secret == nil {
		p.Lacks = append(p.Lacks, "its Compose files: the cluster does not have them")
		return
	}
	var stored compose.Files
	err := json.Unmarshal(secret.Data[compose.FilesKey], &stored)
	if err == nil {
		err = stored.Validate()
	}
	if err != nil {
		p.Lacks = append(p.Lacks, fmt.Sprintf("its Compose files: read the Secret %s: %v", compose.FilesName, err))
		return
	}
	p.EditedBy, p.composeFiles, p.profiles = secret.Annotations[EditedByAnnotation], stored.Compose, stored.Profiles
	p.storedFromDirectory, p.unstored = filepath.IsAbs(p.Directory), secret.Data[UnstoredKey]
	declared := declarationsOf(stored)
	for _, f := range stored.Files {
		p.Files = append(p.Files, File{Name: f.Name, Content: []byte(f.Text), Mode: declared.modeOf(f)})
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(declared.needed))) {
		if !slices.ContainsFunc(p.Files, func(f File) bool { return f.Name == name }) {
			p.Lacks = append(p.Lacks, name+": its Compose files name that, and the cluster does not have it")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(declared.objects)) {
		if slices.ContainsFunc(p.Files, func(f File) bool { return f.Name == name }) {
			continue
		}
		if file, found := n.mounted(declared.objects[name]); found && fs.ValidPath(name) {
			file.Name = name
			p.Files, p.fromObjects = append(p.Files, file), append(p.fromObjects, name)
		} else {
			p.Lacks = append(p.Lacks, name+": no service has it now, or it is no single file in the directory")
		}
	}
}

// FilesFor returns the files for a directory, with what .env needs for Compose to find this project there. A project
// that is taken for another would be started a second time, on the same data.
func (p Project) FilesFor(dir string) []File {
	var lines []string
	if strings.ToLower(filepath.Base(dir)) != p.Name {
		lines = append(lines, "COMPOSE_PROJECT_NAME="+p.Name)
	}
	if !p.hasUsualFiles() {
		lines = append(lines, "COMPOSE_FILE="+strings.Join(p.composeFiles, ":"))
	}
	if len(p.profiles) > 0 {
		lines = append(lines, "COMPOSE_PROFILES="+strings.Join(p.profiles, ","))
	}
	files := slices.Clone(p.Files)
	if len(files) == 0 || len(lines) == 0 {
		return files
	}
	i := slices.IndexFunc(files, func(f File) bool { return f.Name == ".env" })
	if i < 0 {
		i, files = len(files), append(files, File{Name: ".env", Mode: 0o600})
	}
	for _, line := range lines {
		name, value, _ := strings.Cut(line, "=")
		if text := string(files[i].Content); !strings.Contains("\n"+text, "\n"+name+"=") && !strings.ContainsAny(value, "'\n") {
			files[i].Content = fmt.Appendf(nil, "%s='%s'\n%s", name, value, text)
		}
	}
	return files
}

// hasUsualFiles tells whether Compose finds the project's files by itself.
func (p Project) hasUsualFiles() bool {
	usual := regexp.MustCompile(`^((docker-)?compose\.ya?ml(:(docker-)?compose\.override\.ya?ml)?)?$`)
	return usual.MatchString(strings.Join(p.composeFiles, ":"))
}

// Included returns the files that a Compose file includes or extends, by their paths from the project's directory. One
// that is named by a variable is left out.
func Included(f compose.File) (names []string) {
	var model struct {
		Include  []any
		Services map[string]struct{ Extends any }
	}
	if yaml.Unmarshal([]byte(f.Text), &model) != nil {
		return nil // `up` says what is wrong with it
	}
	var add func(value any, keys ...string)
	add = func(value any, keys ...string) {
		switch v := value.(type) {
		case string:
			if !path.IsAbs(v) {
				v = path.Join(path.Dir(f.Name), v)
			}
			if !strings.Contains(v, "$") {
				names = append(names, v)
			}
		case []any:
			for _, each := range v {
				add(each, keys...)
			}
		case map[string]any:
			for _, key := range keys {
				add(v[key])
			}
		}
	}
	add(model.Include, "path", "env_file")
	for _, service := range model.Services {
		if long, is := service.Extends.(map[string]any); is { // the short form names a service
			add(long, "file")
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// declarations are what Compose files say of other files, by their clean paths.
type declarations struct {
	private []string          // the Compose files themselves, and env files
	needed  []string          // env files that are required, and Compose files that are included or extended
	objects map[string]string // the name of the secret or config that is made from each
}

func declarationsOf(stored compose.Files) (d declarations) {
	for _, f := range stored.Files {
		if slices.Contains(stored.Compose, f.Name) || len(stored.Compose) == 0 && strings.Contains(f.Name, "compose.") {
			d.add(f)
		}
	}
	return d
}

// modeOf is the mode with which a stored file is created.
func (d declarations) modeOf(f compose.File) fs.FileMode {
	if f.Executable {
		return 0o755
	} else if slices.Contains(d.private, f.Name) || f.Name == dotEnv {
		return 0o600
	}
	return 0o644 // a mounted file is stored only if all may read it, and its container may have to
}

func (d *declarations) add(f compose.File) {
	type object struct {
		File string `json:"file"`
	}
	var model struct {
		Services map[string]struct {
			EnvFile any `json:"env_file"`
		} `json:"services"`
		Secrets map[string]object `json:"secrets"`
		Configs map[string]object `json:"configs"`
	}
	if d.private = append(d.private, f.Name); yaml.Unmarshal([]byte(f.Text), &model) != nil {
		return // `up` says what is wrong with it
	}
	d.private, d.needed = append(d.private, Included(f)...), append(d.needed, Included(f)...)
	for _, service := range model.Services {
		files, isList := service.EnvFile.([]any)
		if !isList {
			files = []any{service.EnvFile}
		}
		for _, file := range files {
			long, is := file.(map[string]any)
			if is {
				file = long["path"]
			}
			if name, is := file.(string); is && !strings.Contains(name, "$") {
				if d.private = append(d.private, path.Clean(name)); long["required"] != false {
					d.needed = append(d.needed, path.Clean(name))
				}
			}
		}
	}
	if d.objects == nil {
		d.objects = map[string]string{}
	}
	for _, objects := range []map[string]object{model.Configs, model.Secrets} {
		for name, o := range objects {
			if o.File != "" && !strings.Contains(o.File, "$") {
				d.objects[path.Clean(o.File)] = name
			}
		}
	}
}

// contentKey is the only key of a Secret or ConfigMap that package translate makes of a file. Its name is that of the
// secret or config as a label, and a hash.
const contentKey = "content"

// mounted is the file that workloads have for a secret or a config, if they agree on one.
func (n *namespace) mounted(called string) (file File, found bool) {
	label := strings.Trim(regexp.MustCompile(`[^a-z0-9-]+`).ReplaceAllString(strings.ToLower(called), "-"), "-")
	named := regexp.MustCompile("^" + label + "-[0-9a-f]{10}$")
	for _, t := range n.templates {
		for _, v := range t.Spec.Volumes {
			name, content, items := n.contentOf(v)
			if !named.MatchString(name) || content == nil || len(items) != 1 {
				continue
			} else if found && string(content) != string(file.Content) {
				return File{}, false
			}
			file, found = File{Content: content, Mode: fs.FileMode(ptr.Deref(items[0].Mode, 0o600)).Perm()}, true
			if options, err := podoptions.Of(t.Annotations); err == nil && options.Volumes[v.Name] != nil {
				file.Owner = options.Volumes[v.Name].Copy
			}
		}
	}
	return file, found
}

func (n *namespace) contentOf(v v1.Volume) (object string, content []byte, items []v1.KeyToPath) {
	if s := v.Secret; s != nil && n.secrets[s.SecretName] != nil {
		return s.SecretName, n.secrets[s.SecretName].Data[contentKey], s.Items
	} else if c := v.ConfigMap; c != nil && n.configMaps[c.Name] != nil {
		if text, has := n.configMaps[c.Name].Data[contentKey]; has {
			return c.Name, []byte(text), c.Items
		}
	}
	return "", nil, nil
}
