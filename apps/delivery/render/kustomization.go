package render

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"sigs.k8s.io/kustomize/api/konfig"
	"sigs.k8s.io/kustomize/api/types"

	"github.com/rundigitalplatform/rookery/apps/delivery/document"
)

// kustomization prepares one for the library, which would run git and helm and download by itself.
func (k *kustomizeFiles) kustomization(in input) ([]byte, error) {
	dir := path.Dir(in.name)
	spec, err := k.parseKustomization(in, dir)
	if err == nil {
		err = cmp.Or(k.checkPaths(spec, dir), k.prepareGenerators(spec, dir))
	}
	if err == nil {
		err = k.localize(spec, dir)
	}
	if err == nil {
		err = k.inflateCharts(spec, dir)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", in.name, err)
	}
	if spec.CheckEmpty() != nil { // all is commented out
		spec.Resources = []string{k.generate(dir, nil)}
	}
	return json.Marshal(spec)
}

func (k *kustomizeFiles) parseKustomization(in input, dir string) (*types.Kustomization, error) {
	documents, err := document.Parse(in.content)
	if err != nil {
		return nil, err
	} else if len(documents) != 1 {
		return nil, fmt.Errorf("it has %d documents, and needs one", len(documents))
	}
	top := documents[0]
	k.warnOfNearMisses(in)
	// What is inline is YAML in a string. It is taken out, to be parsed before its variables are filled in.
	inline := map[*yaml.Node]string{}
	for _, node := range inlineDocuments(top) {
		inline[node], node.Value = node.Value, ""
	}
	if err := k.expandNode(top, !in.encrypted, "", ""); err != nil {
		return nil, err
	}
	for node, text := range inline {
		name := fmt.Sprintf("the text at line %d", node.Line)
		content, err := k.resources(input{name: name, content: []byte(text), inline: true}, dir)
		if err != nil {
			return nil, err
		}
		node.Value = string(content)
	}
	for _, replica := range items(top, "replicas") {
		if count := document.Field(replica, "count"); count != nil && k.unknown(count.Value) {
			*count = yaml.Node{Kind: yaml.ScalarNode, Value: "1"}
		}
	}
	content, err := document.Map(top)
	if err != nil {
		return nil, err
	} else if in.locked {
		delete(content, "sops")
	}
	text, err := json.Marshal(content)
	if err != nil {
		return nil, err
	}
	spec := &types.Kustomization{}
	if err := spec.Unmarshal(text); err != nil {
		return nil, err
	}
	spec.FixKustomization()
	return spec, nil
}

func items(mapping *yaml.Node, key string) []*yaml.Node {
	if list := document.Field(mapping, key); list != nil && list.Kind == yaml.SequenceNode {
		return list.Content
	}
	return nil
}

func inlineDocuments(top *yaml.Node) (nodes []*yaml.Node) {
	for _, patch := range slices.Concat(items(top, "patches"), items(top, "patchesJson6902")) {
		if text := document.Field(patch, "patch"); text != nil && !slices.Contains(nodes, text) {
			nodes = append(nodes, text)
		}
	}
	for _, key := range []string{"patchesStrategicMerge", "generators", "transformers", "validators"} {
		for _, item := range items(top, key) {
			if isInline(item.Value) {
				nodes = append(nodes, item)
			}
		}
	}
	return nodes
}

func isInline(entry string) bool {
	return strings.Contains(entry, "\n") || strings.HasPrefix(entry, "{")
}

// remote matches all that Kustomize takes for a URL or a Git repository.
var remote = regexp.MustCompile(`(?i)^(git::|https?:|ssh://|file://|github\.com[/:]|[a-z][-a-z0-9]*@)`)

// checkPaths looks at what a kustomization names but for resources and generator inputs.
func (k *kustomizeFiles) checkPaths(spec *types.Kustomization, dir string) error {
	paths := slices.Concat(spec.Crds, spec.Configurations, spec.Generators, spec.Transformers, spec.Validators)
	paths = append(paths, spec.OpenAPI["path"])
	//lint:ignore SA1019 Kustomize still reads them.
	for _, patch := range slices.Concat(spec.Patches, spec.PatchesJson6902) {
		paths = append(paths, patch.Path)
	}
	//lint:ignore SA1019 These too.
	for _, patch := range spec.PatchesStrategicMerge {
		paths = append(paths, string(patch))
	}
	for _, replacement := range spec.Replacements {
		paths = append(paths, replacement.Path)
	}
	for _, entry := range paths {
		if entry == "" || isInline(entry) && !remote.MatchString(entry) {
			continue
		}
		if remote.MatchString(entry) {
			return errOnlyResources
		} else if _, isDir, err := k.locate(dir, entry); err != nil {
			return err
		} else if isDir {
			return fmt.Errorf("%s is a directory, which only resources and components can be: list its files", entry)
		}
	}
	return nil
}

// locate finds an entry of a kustomization among the source's files.
func (k *kustomizeFiles) locate(dir, entry string) (real string, isDir bool, _ error) {
	if path.IsAbs(entry) || strings.Contains(entry, generatedPrefix) {
		return "", false, fmt.Errorf("%s %w", entry, ErrOutside)
	} else if k.unknown(entry) {
		return "", false, fmt.Errorf("%s depends on a variable, so it cannot be built for every site: give it a value", entry)
	}
	real, info, err := k.resolve(path.Join(dir, entry))
	return real, err == nil && info.IsDir(), err
}

// localize checks resources and components, and replaces remote ones by their copies.
func (k *kustomizeFiles) localize(spec *types.Kustomization, dir string) error {
	for _, entries := range [][]string{spec.Resources, spec.Components} {
		for i, entry := range entries {
			if remote.MatchString(entry) && !k.unknown(entry) && !k.has(path.Join(dir, entry)) {
				stored, err := k.remoteResource(k.ctx, entry)
				if err != nil {
					return err
				}
				if entry, err = filepath.Rel(dir, stored); err != nil {
					return err
				}
			}
			real, isDir, err := k.locate(dir, entry)
			if err != nil {
				return err
			} else if isDir && k.firstOf(real, konfig.RecognizedKustomizationFileNames()...) == "" {
				return errors.New(shownPath(real) + " has no kustomization.yaml: add one, or list its files")
			}
			if entries[i] = entry; remote.MatchString(entry) {
				entries[i] = "./" + entry
			}
		}
	}
	return nil
}

const generatedPrefix = ".rookery-generated-"

// generate makes a file for Kustomize alone, and returns its name in the directory.
func (k *kustomizeFiles) generate(dir string, content []byte) string {
	name := fmt.Sprintf("%s%d.yaml", generatedPrefix, len(k.generated))
	k.generated[path.Join(dir, name)] = content
	return name
}
