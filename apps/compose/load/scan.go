package load

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"
	"go.yaml.in/yaml/v3"

	"github.com/rundigitalplatform/rookery/internal/yamllimit"
)

// scanner goes through a project's files before the library does, which has no hook for those that it opens itself,
// and does not tell where it has put a variable. It fails only for a limit or by Refer: whatever is missing or malformed
// is left for the library to report.
type scanner struct {
	reading
	extended map[string][]outline // by path
	includes int
	ports    int
	refused  error                    // the first of Refer
	secrets  map[string]types.Mapping // see compose.SecretVariables
}

// outline is what the scanner needs of a document.
type outline struct {
	Include                              []yaml.Node
	Services, Volumes, Networks, Configs map[string]map[string]yaml.Node
}

// scope is how a file has been reached.
type scope struct {
	dir         string // to which its paths are relative
	environment types.Mapping
	chain       []string // the files or services on the way to it
}

// scan checks the limits, and returns the value of compose.SecretVariables.
func (o reading) scan(details types.ConfigDetails) (map[string]types.Mapping, error) {
	defer logrus.SetLevel(logrus.GetLevel())
	logrus.SetLevel(logrus.PanicLevel) // the library warns again
	o.budget = &budget{ctx: o.ctx}     // and expands again
	s := scanner{reading: o, extended: map[string][]outline{}, secrets: map[string]types.Mapping{}}
	for _, file := range details.ConfigFiles {
		err := s.file(file.Filename, file.Content, scope{dir: details.WorkingDir, environment: details.Environment})
		if err := cmp.Or(s.refused, err); err != nil {
			return nil, err
		}
	}
	return s.secrets, nil
}

// peek returns nothing of a file that cannot be read, or of a pipe, which gives its text once.
func (s *scanner) peek(path string) []byte {
	s.inputs.referred = append(s.inputs.referred, path)
	if info, err := os.Stat(path); err != nil || info.Mode()&fs.ModeNamedPipe != 0 {
		return nil
	}
	content, _ := s.inputs.read(path)
	return content
}

func (s *scanner) parse(path string, content []byte) ([]outline, error) {
	if err := checkSize(path, content); err != nil {
		return nil, err
	}
	documents, size, err := yamllimit.Parse(content, maxDepth)
	if !errors.Is(err, yamllimit.ErrExceeded) {
		err = s.spend(max(size, len(content)))
	}
	if err == nil && len(documents) > maxDocuments {
		err = fmt.Errorf("it has more than %d YAML documents: merge them", maxDocuments)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	outlines := make([]outline, len(documents))
	for i, top := range documents {
		_ = top.Decode(&outlines[i]) // what is well-formed is decoded
	}
	return outlines, nil
}

func (s *scanner) file(path string, content []byte, in scope) error {
	if in.chain = append(in.chain, path); slices.Index(in.chain, path) < len(in.chain)-1 {
		return fmt.Errorf("include cycle detected: %s", strings.Join(in.chain, " -> "))
	}
	if s.includes++; s.includes > maxIncludes || len(in.chain) > maxDepth {
		return fmt.Errorf("%s: the project includes more than %d files, or %d levels of them: include each file once",
			path, maxIncludes, maxDepth)
	}
	documents, err := s.parse(path, content)
	for _, d := range documents {
		for _, entry := range d.Include {
			if err := s.include(&entry, in); err != nil {
				return err
			}
		}
		if err := s.document(d, scope{dir: in.dir, environment: in.environment}); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	return err
}

func (s *scanner) include(entry *yaml.Node, in scope) error {
	keys := longForm(*entry, "path")
	files, envFiles := s.refer("include", keys["path"], in), s.refer("env_file", keys["env_file"], in)
	if len(files) == 0 {
		return nil
	}
	in.dir = append(s.refer("project_directory", keys["project_directory"], in), filepath.Dir(files[0]))[0]
	s.inputs.referred = append(s.inputs.referred, in.dir+"/")
	if len(envFiles) == 0 {
		envFiles = s.refer("env_file", yaml.Node{Kind: yaml.ScalarNode, Value: dotEnv}, in)
	}
	variables, err := s.envFiles(envFiles, in.environment)
	in.environment = in.environment.Clone().Merge(variables)
	for _, path := range files {
		if err == nil {
			err = s.file(path, s.peek(path), in)
		}
	}
	return err
}

func (s *scanner) envFiles(paths []string, environment types.Mapping) (types.Mapping, error) {
	variables := types.Mapping{}
	for _, path := range paths {
		text := string(s.peek(path))
		if err := checkSize(path, []byte(text)); err != nil {
			return nil, err
		}
		_ = s.parseText(strings.NewReader(text), path, variables, environment.Resolve) // only the limits count here
		if err := cmp.Or(checkLines(text), s.spend(0)); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	}
	return variables, nil
}

func (s *scanner) document(d outline, in scope) error {
	for name := range d.Services {
		if err := s.service("services."+name, name, []outline{d}, in); err != nil {
			return fmt.Errorf("services.%s: %w", name, err)
		}
	}
	for section, all := range map[string]map[string]map[string]yaml.Node{
		"volumes.": d.Volumes, "networks.": d.Networks, "configs.": d.Configs,
	} {
		for name, keys := range all {
			s.noteSecrets(section+name, keys, in)
			s.refer("device", longForm(keys["driver_opts"], "")["device"], in)
		}
	}
	return s.spend(0)
}

// service goes through a service of these documents, and those that it extends, as parts of the one at path.
func (s *scanner) service(path, name string, documents []outline, in scope) error {
	if in.chain = append(in.chain, name); len(in.chain) > maxDepth {
		return fmt.Errorf("extends is circular, or has more than %d levels: %s -> …", maxDepth, strings.Join(in.chain[:4], " -> "))
	}
	for _, d := range documents {
		keys := d.Services[name]
		s.noteSecrets(path, keys, in)
		if _, err := s.envFiles(s.refer("label_file", keys["label_file"], in), nil); err != nil {
			return err
		}
		for _, mount := range cmp.Or(keys["volumes"].Alias, new(keys["volumes"])).Content {
			s.refer("volumes", longForm(*mount, "source")["source"], in)
		}
		if err := s.countPorts(keys["ports"], in); err != nil {
			return err
		}
		if base, has := keys["extends"]; has {
			if err := s.extends(path, base, documents, in); err != nil {
				return err
			}
		}
	}
	return s.spend(0)
}

var portRange = regexp.MustCompile(`(\d{1,5})-0*(\d{1,5})(/\w*)?$`)

func (s *scanner) countPorts(ports yaml.Node, in scope) error {
	for _, text := range s.texts(&ports, in.environment.Resolve) {
		if ends := portRange.FindStringSubmatch(text); ends != nil {
			first, _ := strconv.Atoi(ends[1]) // digits
			last, _ := strconv.Atoi(ends[2])
			if s.ports += max(last-first+1, 0); s.ports > maxPorts {
				return fmt.Errorf("the project's port ranges have more than %d ports: narrow them, or use network_mode: host", maxPorts)
			}
		}
	}
	return nil
}

func (s *scanner) extends(path string, base yaml.Node, documents []outline, in scope) (err error) {
	keys := longForm(base, "service")
	for _, file := range s.refer("extends", keys["file"], in) {
		if s.extended[file] == nil {
			if s.extended[file], err = s.parse(file, s.peek(file)); err != nil {
				return err
			}
		}
		documents, in.dir = s.extended[file], filepath.Dir(file)
	}
	return s.service(path, strings.Join(s.texts(new(keys["service"]), in.environment.Resolve), ""), documents, in)
}

// longForm returns the keys of a mapping. Any other node is short for that one key.
func longForm(node yaml.Node, key string) (keys map[string]yaml.Node) {
	if node.Decode(&keys) != nil {
		return map[string]yaml.Node{key: node}
	}
	return keys
}

// refer takes one path, a list of them, or nothing. It returns them absolute, and none once Refer has refused any.
func (s *scanner) refer(key string, node yaml.Node, in scope) (paths []string) {
	for _, path := range s.texts(&node, in.environment.Resolve) {
		if s.Refer != nil && s.refused == nil && path != "" && path != os.DevNull && !(noRemotes{}).Accept(path) {
			s.refused = s.Refer(key, in.dir, path)
		}
		if s.refused != nil {
			return nil
		}
		if !filepath.IsAbs(path) {
			path = filepath.Join(in.dir, path)
		}
		paths = append(paths, path)
	}
	return paths
}

// texts returns the scalars at and below a node, with their variables filled in, and spends their size.
func (s *scanner) texts(node *yaml.Node, lookup func(string) (string, bool)) (all []string) {
	if node = cmp.Or(node.Alias, node); s.spend(yamllimit.ValueBytes+len(node.Value)) != nil {
		return nil
	}
	if node.Kind == yaml.ScalarNode && node.ShortTag() != "!!null" {
		text := node.Value
		if !s.NoInterpolation {
			text, _ = s.substitute(text, lookup)
		}
		return []string{text}
	}
	for _, child := range node.Content {
		all = append(all, s.texts(child, lookup)...)
	}
	return all
}
