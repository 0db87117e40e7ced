package render

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/rundigitalplatform/rookery/apps/delivery/document"
)

// buildManifest reads a file that the walk has found. One that is no manifest is not used. One that may be a broken
// manifest is an error, since leaving it out would prune its objects.
func (u *unit) buildManifest() error {
	_, content, err := u.peek(u.file)
	if err != nil {
		return err
	}
	if bytes.HasPrefix(content, []byte("\x00GITCRYPT")) {
		return fmt.Errorf("%s is encrypted by git-crypt: use SOPS with age, or list it in %s", u.file, ignoreFile)
	} else if !isManifest(content) { // SOPS leaves keys as they are
		u.leaveOut(content)
		return nil
	}
	in, err := u.load(u.file)
	if err != nil {
		return err
	}
	documents, err := u.documents(in)
	if err != nil {
		return err
	}
	for _, top := range documents {
		anchorRelease(top, path.Dir(u.file))
		if in.locked && strings.HasPrefix(document.String(top, "kind"), ciphertextPrefix) {
			continue
		}
		content, err := document.Map(top)
		if err != nil {
			return fmt.Errorf("%s: %w", u.file, err)
		}
		if err := u.addObject(content, fmt.Sprintf("%s: line %d", u.file, top.Line)); err != nil {
			return err
		}
	}
	return nil
}

const ciphertextPrefix = "ENC["

func (u *unit) leaveOut(content []byte) {
	switch documents, err := document.Parse(content); {
	case err == nil && len(documents) == 0:
	case looksLikeCompose(content):
		u.warn("%s is left out: name it compose.yaml, include it in one, or make it the source's path", u.file)
	default:
		u.foreign = true
	}
}

// documents parses a file and fills in its variables. SOPS keeps no quotes, so in its files they are always strings.
func (u *unit) documents(in input) ([]*yaml.Node, error) {
	u.warnOfNearMisses(in)
	documents, err := document.Parse(in.content)
	for _, top := range documents {
		if err == nil {
			err = u.expandNode(top, !in.encrypted, "", "")
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", in.name, err)
	}
	return documents, nil
}

var (
	manifestKey = regexp.MustCompile(`(?m)(^[\s\x{A0}]*|[{,]\s*)"?apiVersion"?\s*:|^kind:`)
	// ofAnotherTool matches the apiVersion and kind of configuration files that no cluster serves.
	ofAnotherTool = regexp.MustCompile(`^(v1 Config$|v1alpha1 |skaffold/|` +
		`(kind\.x-k8s\.io|k3d\.io|kubeadm\.k8s\.io|audit\.k8s\.io|backstage\.io|eksctl\.io|k0sctl\.k0sproject\.io|` +
		`(kubelet|kubeproxy|kubescheduler|apiserver)\.config\.k8s\.io)/)`)
)

// isManifest tells whether a file is meant to be a manifest, even if it is broken.
func isManifest(content []byte) bool {
	documents, err := document.Parse(content)
	if err != nil {
		return manifestKey.Match(document.Text(content))
	}
	for _, top := range documents {
		if top.Kind == yaml.SequenceNode && len(top.Content) > 0 {
			top = top.Content[0]
		}
		has := func(key string) bool { return document.Field(top, key) != nil }
		apiVersion, kind := document.String(top, "apiVersion"), document.String(top, "kind")
		switch {
		case ofAnotherTool.MatchString(apiVersion + " " + kind):
		case has("apiVersion") && has("kind"), has("metadata") && (has("apiVersion") || has("kind") || has("spec")):
			return true
		case document.String(document.Field(top, "metadata"), "name") != "" && (has("data") || has("stringData")):
			return true
		case len(top.Content) <= 2 && strings.Contains(apiVersion, "v"): // cut off
			return true
		case top.Kind == yaml.ScalarNode && manifestKey.MatchString(top.Value): // no spaces after its colons
			return true
		}
	}
	return false
}

var composeKey = regexp.MustCompile(`(?m)^services:\s*(#.*)?\n(\s*#.*\n|\s*\n)* +[\w"']|^include:\s*\n\s*- `)

func looksLikeCompose(content []byte) bool {
	return composeKey.Match(document.Text(content)) && !isManifest(content)
}

// addObject adds an object, the items of a list, or a HelmRelease.
func (u *unit) addObject(content map[string]any, place string) error {
	o := object{&unstructured.Unstructured{Object: content}, place}
	if items, isList := content["items"]; isList && strings.HasSuffix(o.GetKind(), "List") && o.GetName() == "" {
		return u.addItems(o, items)
	}
	if err := check(o.Unstructured); err != nil {
		return fmt.Errorf("%s: %w", place, err)
	}
	if isRelease(o.GetAPIVersion(), o.GetKind()) {
		u.declared = append(u.declared, o)
	} else {
		u.objects = append(u.objects, o)
	}
	return nil
}

func (u *unit) addItems(list object, items any) error {
	all, isList := items.([]any)
	if !isList && items != nil {
		return fmt.Errorf("%s: items is not a list", list.place)
	}
	for i, item := range all {
		content, _ := item.(map[string]any)
		if kind := strings.TrimSuffix(list.GetKind(), "List"); kind != "" && content != nil && content["kind"] == nil {
			content["apiVersion"], content["kind"] = list.GetAPIVersion(), kind
		}
		if err := u.addObject(content, fmt.Sprintf("%s, item %d", list.place, i+1)); err != nil {
			return err
		}
	}
	return nil
}

func check(o *unstructured.Unstructured) error {
	const cure = ": add it, or list the file in " + ignoreFile + " if it is not a manifest"
	version, err := schema.ParseGroupVersion(o.GetAPIVersion())
	switch {
	case o.GetAPIVersion() == "":
		return errors.New("the document has no apiVersion" + cure)
	case o.GetKind() == "":
		return errors.New("the document has no kind" + cure)
	case err != nil:
		return fmt.Errorf("the apiVersion %q is not GROUP/VERSION", o.GetAPIVersion())
	case version.Group == "kustomize.config.k8s.io":
		return errors.New("a kustomization is only built if its file is named kustomization.yaml: rename it")
	}
	for _, key := range []string{"name", "namespace"} {
		value, _, _ := unstructured.NestedFieldNoCopy(o.Object, "metadata", key)
		if _, isString := value.(string); !isString && value != nil {
			return fmt.Errorf("metadata.%s of the %s is not a string: put quotes around it", key, o.GetKind())
		}
	}
	if o.GetName() == "" && o.GetGenerateName() != "" {
		return fmt.Errorf("the %s has generateName, so it could not be found again: give it a name", o.GetKind())
	} else if o.GetName() == "" {
		return fmt.Errorf("the %s has no metadata.name"+cure, o.GetKind())
	}
	// The accessors take a map with one wrong value for none, so the next SetLabels would drop all of it.
	for _, key := range []string{"labels", "annotations"} {
		values, _, _ := unstructured.NestedFieldNoCopy(o.Object, "metadata", key)
		if _, _, err := unstructured.NestedNullCoercingStringMap(o.Object, "metadata", key); err != nil && values != nil {
			return fmt.Errorf("metadata.%s of %s %s has a value that is not a string: put quotes around it",
				key, o.GetKind(), o.GetName())
		}
	}
	return nil
}
