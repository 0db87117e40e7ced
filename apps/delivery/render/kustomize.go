package render

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"
	"k8s.io/apimachinery/pkg/util/json"
	"sigs.k8s.io/kustomize/api/konfig"
	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/api/resmap"
	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/kustomize/kyaml/filesys"

	"github.com/rundigitalplatform/rookery/apps/delivery/document"
)

// kustomizeSchema guards Kustomize's OpenAPI schema, which is global.
var kustomizeSchema sync.Mutex

func (u *unit) buildKustomization(ctx context.Context) error {
	if _, content, err := u.peek(u.file); err == nil && isComponent(content) {
		u.warn("%s is a component that no kustomization uses, and is left out", u.file)
		_, err := u.read(u.file) // without it, its directory would be walked
		return err
	}
	files := &kustomizeFiles{FileSystem: filesys.MakeFsInMemory(), unit: u, ctx: ctx, generated: map[string][]byte{}}
	built, err := files.run(u.absolute(path.Dir(u.file)))
	if files.failure != nil { // the library would bury it, or take a broken kustomization for none
		return files.failure
	} else if err != nil {
		return fmt.Errorf("%s: %s", u.file, innermost(err))
	}
	for _, resource := range built.Resources() {
		var content map[string]any
		text, err := resource.MarshalJSON()
		if err == nil {
			err = json.Unmarshal(text, &content)
		}
		if err != nil {
			return fmt.Errorf("%s: %s %s: %w", u.file, resource.GetKind(), resource.GetName(), err)
		}
		if err := u.addObject(content, u.file); err != nil {
			return err
		}
	}
	return nil
}

func isComponent(content []byte) bool {
	documents, _ := document.Parse(content) // Kustomize reports it
	return len(documents) > 0 && document.String(documents[0], "kind") == types.ComponentKind
}

// accumulation matches what Kustomize says of trying each entry as a file and then as a directory.
var accumulation = regexp.MustCompile(`accumulating (resources|components): |recursed accumulation of path '[^']*': |` +
	`accumulation err='(accumulating resources from '[^']*': [^']* is not a file': )?|': must build at directory.*`)

// innermost drops what Kustomize says of each base on the way to an error.
func innermost(err error) string {
	text := accumulation.ReplaceAllString(err.Error(), "")
	if strings.Contains(text, "external plugins disabled") {
		return "Kustomize plugins are not run. Files that SOPS has encrypted need none: list them under resources"
	}
	return text
}

// kustomizeFiles is the file system that Kustomize sees: the source's files, decrypted and with their variables filled
// in. What a build does not call goes to an empty one.
type kustomizeFiles struct {
	filesys.FileSystem
	*unit
	ctx       context.Context
	generated map[string][]byte // files that only Kustomize sees
	failure   error
}

func (k *kustomizeFiles) run(dir string) (built resmap.ResMap, err error) {
	kustomizeSchema.Lock()
	defer kustomizeSchema.Unlock()
	defer func() {
		if cause := recover(); cause != nil { // the library asserts the types of some values
			err = fmt.Errorf("a value has a type that Kustomize does not expect: %v", cause)
		}
	}()
	options := krusty.MakeDefaultOptions() // without plugins and Helm
	options.LoadRestrictions = types.LoadRestrictionsNone
	return krusty.MakeKustomizer(options).Run(k, dir)
}

func (k *kustomizeFiles) CleanedAbs(absolute string) (filesys.ConfirmedDir, string, error) {
	real, info, err := k.resolve(k.relative(absolute))
	if err != nil {
		return "", "", err
	} else if info.IsDir() {
		return filesys.ConfirmedDir(k.absolute(real)), "", nil
	}
	return filesys.ConfirmedDir(k.absolute(path.Dir(real))), path.Base(real), nil
}

func (k *kustomizeFiles) ReadFile(absolute string) ([]byte, error) {
	name := k.relative(absolute)
	if content, is := k.generated[name]; is {
		return content, nil
	}
	_, info, err := k.resolve(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, err
	} else if err == nil && info.IsDir() {
		return nil, fmt.Errorf("%s is not a file", name)
	}
	var content []byte
	if err == nil {
		content, err = k.prepare(name)
	}
	if k.failure == nil {
		k.failure = err
	}
	return content, err
}

func (k *kustomizeFiles) prepare(name string) ([]byte, error) {
	in, err := k.load(name)
	switch {
	case err != nil:
		return nil, err
	case slices.Contains(konfig.RecognizedKustomizationFileNames(), path.Base(name)):
		return k.kustomization(in)
	}
	return k.resources(in, path.Dir(name))
}

// resources prepares a file of objects, patches or configuration, or one that a kustomization has inline.
func (k *kustomizeFiles) resources(in input, dir string) ([]byte, error) {
	documents, err := k.documents(in)
	if err != nil {
		return nil, err
	}
	text := document.Text(in.content)
	changed := bytes.Contains(text, []byte(variablePrefix))
	for _, top := range documents {
		changed = anchorRelease(top, dir) || changed
		if err := checkBuiltin(top); err != nil {
			return nil, fmt.Errorf("%s: %w", in.name, err)
		}
	}
	if !changed {
		return text, nil
	}
	return document.Encode(documents)
}

var errOnlyResources = errors.New("only resources and components can be URLs: put the file among the source's")

var (
	pathKey   = regexp.MustCompile(`(?i)^(paths?|files|envs?|targetFilePath)$`)
	remoteURL = regexp.MustCompile(`(?i)(^|=)https?:`)
)

// checkBuiltin refuses a transformer or generator that would make Kustomize download a file by itself.
func checkBuiltin(top *yaml.Node) error {
	if !mentionsBuiltin(top) {
		return nil
	}
	content, err := document.Map(top)
	if err == nil && namesURL(content, "", false) {
		return fmt.Errorf("line %d: %w", top.Line, errOnlyResources)
	}
	return err
}

func mentionsBuiltin(node *yaml.Node) bool {
	return node.Value == konfig.BuiltinPluginApiVersion || slices.ContainsFunc(node.Content, mentionsBuiltin)
}

func namesURL(value any, key string, inBuiltin bool) (found bool) {
	switch value := value.(type) {
	case string:
		return inBuiltin && pathKey.MatchString(key) && remoteURL.MatchString(value)
	case []any:
		return slices.ContainsFunc(value, func(item any) bool { return namesURL(item, key, inBuiltin) })
	case map[string]any:
		for key, item := range value {
			found = found || namesURL(item, key, inBuiltin || value["apiVersion"] == konfig.BuiltinPluginApiVersion)
		}
	}
	return found
}
