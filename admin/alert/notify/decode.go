package notify

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/internal/suggest"
	"github.com/rundigitalplatform/rookery/internal/yamllimit"
)

// decode reads YAML strictly. Its errors name places and keys, never values, which may be credentials.
func decode(text []byte, into *Settings) error {
	if regexp.MustCompile(`(?ms)^[ \t]*\w[^\n]*\n.*^---[^\n]*\n.*^[ \t]*\w`).Match(text) { // the library reads the first document only
		return errors.New("it has several YAML documents: remove the line ---")
	}
	if _, _, err := yamllimit.Parse(text, yamllimit.ManifestDepth); errors.Is(err, yamllimit.ErrExceeded) {
		return err
	}
	data, err := yaml.YAMLToJSONStrict(text)
	if err != nil {
		if line := regexp.MustCompile(`line \d+: [a-z][^\n]*`).FindString(err.Error()); line != "" {
			return fmt.Errorf("it is not valid YAML: %s", line)
		}
		return errors.New("it is not valid YAML")
	}
	var tree any
	if err := json.Unmarshal(data, &tree); err != nil {
		return err
	}
	if err := checkShape(tree, reflect.TypeFor[Settings](), "settings"); err != nil {
		return err
	}
	return json.Unmarshal(data, into)
}

// checkShape compares what was written with the type that it is to become.
func checkShape(node any, t reflect.Type, path string) error {
	_, isText := node.(string)
	list, isList := node.([]any)
	keys, isMap := node.(map[string]any)
	switch {
	case node == nil && path == "settings", t == reflect.TypeFor[duration](), t == reflect.TypeFor[value]() && isText:
	case node == nil:
		return fmt.Errorf("%s has no value; remove the line to get the default", path)
	case t.Kind() == reflect.Pointer:
		return checkShape(node, t.Elem(), path)
	case strings.HasSuffix(path, ".tls") && !isText:
		return fmt.Errorf("%s: there are starttls, tls and none", path)
	case t.Kind() == reflect.String && !isText, t == reflect.TypeFor[value]() && !isMap:
		return fmt.Errorf("%s has to be text; put it in quotes", path)
	case t.Kind() == reflect.Slice && !isList:
		return fmt.Errorf("%s has to be a list, such as [a, b]", path)
	case t.Kind() == reflect.Slice:
		for i, item := range list {
			if err := checkShape(item, t.Elem(), fmt.Sprintf("%s[%d]", path, i)); err != nil {
				return err
			}
		}
	case t.Kind() != reflect.String && !isMap:
		return fmt.Errorf("%s has to be keys with values", path)
	case isMap:
		return checkKeys(keys, t, path)
	}
	return nil
}

func checkKeys(node map[string]any, t reflect.Type, path string) error {
	for _, key := range slices.Sorted(maps.Keys(node)) {
		inner, err := typeOfKey(t, key)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		if err := checkShape(node[key], inner, strings.TrimPrefix(path+"."+key, "settings.")); err != nil {
			return err
		}
	}
	return nil
}

func typeOfKey(t reflect.Type, key string) (reflect.Type, error) {
	if t.Kind() == reflect.Map {
		return t.Elem(), nil
	}
	var known []string
	for _, f := range reflect.VisibleFields(t) {
		name := f.Tag.Get("json")
		if name == "" {
			continue
		}
		if name == key {
			return f.Type, nil
		}
		known = append(known, name)
	}
	nearest := suggest.Nearest(key, known)
	if nearest == "" {
		return nil, fmt.Errorf("unknown key %q; there are %s", key, strings.Join(known, ", "))
	}
	return nil, fmt.Errorf("unknown key %q; did you mean %q?", key, nearest)
}
