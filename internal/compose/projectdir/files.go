package projectdir

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/compose"
	"github.com/rundigitalplatform/rookery/podoptions"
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
	var declared declarations
	for _, f := range stored.Files {
		if slices.Contains(stored.Compose, f.Name) || len(stored.Compose) == 0 && strings.Contains(f.Name, "compose.") {
			declared.add(f)
		}
	}
	for _, f := range stored.Files {
		mode := fs.FileMode(0o644) // a mounted file is stored only if all may read it, and its container may have to
		if f.Executable {
			mode = 0o755
		} else if slices.Contains(declared.private, f.Name) || f.Name == ".env" {
			mode = 0o600
		}
		p.Files = append(p.Files, File{Name: f.Name, Content: []byte(f.Text), Mode: mode})
	}
	for _, name := range slices.Sorted(maps.Keys(declared.objects)) {
		if slices.ContainsFunc(p.Files, func(f File) bool { return f.Name == name }) {
			continue
		}
		if file, found := n.mounted(declared.objects[name]); found && fs.ValidPath(name) {
			file.Name = name
			p.Files = append(p.Files, file)
		} else {
			p.Lacks = append(p.Lacks, name+": no service has it now, or it is no single file in the directory")
		}
	}
}

// declarations are what Compose files say of other files, by their clean paths.
type declarations struct {
	private []string          // the Compose files themselves, and env files
	objects map[string]string // the name of the secret or config that is made from each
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
	for _, service := range model.Services {
		files, isList := service.EnvFile.([]any)
		if !isList {
			files = []any{service.EnvFile}
		}
		for _, file := range files {
			if long, is := file.(map[string]any); is {
				file = long["path"]
			}
			if name, is := file.(string); is {
				d.private = append(d.private, path.Clean(name))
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
