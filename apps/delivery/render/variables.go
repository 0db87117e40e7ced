package render

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/rundigitalplatform/rookery/apps/delivery/document"
	"github.com/rundigitalplatform/rookery/internal/suggest"
)

const variablePrefix = "${site."

var (
	// reference matches all that begins as a reference does, with the dollar signs before it.
	reference = regexp.MustCompile(`\$+\{site\.[^}\n]*\}?`)
	// A name is as a key of a ConfigMap.
	wellFormed = regexp.MustCompile(`^\{site\.([-.\w]+)(:-([^{]*))?\}$`)
)

// expand fills in the site's variables. Values are not expanded again. Each $$ before {site. stands for one $.
func (r *renderer) expand(text string) (string, error) {
	return eachReference(text, func(pairs int, ref string) (string, error) {
		value, err := r.value(ref)
		return strings.Repeat("$", pairs) + value, err
	})
}

// eachReference replaces each reference, which is "{site.…}" if it is escaped, and the pairs of $ before it.
func eachReference(text string, replace func(pairs int, ref string) (string, error)) (_ string, err error) {
	text = reference.ReplaceAllStringFunc(text, func(match string) string {
		pairs := strings.Index(match, "{") / 2
		replaced, failed := replace(pairs, match[2*pairs:])
		err = cmp.Or(err, failed)
		return replaced
	})
	return text, err
}

func (r *renderer) value(ref string) (string, error) {
	if ref[0] != '$' {
		return ref, nil
	}
	parts := wellFormed.FindStringSubmatch(ref[1:])
	if parts == nil {
		return "", fmt.Errorf("%s is not a valid variable: write ${site.NAME} or ${site.NAME:-default}, "+
			"or begin it with $$ to keep it as text", ref)
	}
	name, hasDefault := parts[1], parts[2] != ""
	switch value, set := r.Variables[name]; {
	case hasDefault:
		return cmp.Or(value, parts[3]), nil
	case set:
		return value, nil
	case r.AnySite:
		return ref, nil
	}
	if near := suggest.Nearest(name, slices.Sorted(maps.Keys(r.Variables))); near != "" {
		return "", fmt.Errorf("the site has no variable %s; did you mean %s?", name, near)
	}
	return "", fmt.Errorf("the site has no variable %s: set it (`rookery sync set --var`), "+
		"or write ${site.%[1]s:-default}", name)
}

// nearMiss matches what may be meant as a reference, outside of comments. Flux writes ${NAME}.
var nearMiss = regexp.MustCompile(`(?m)^\s*#.*|(\$+)\{(\s*(?i:site)\.)?([-.\w]+)`)

func (u *unit) warnOfNearMisses(in input) {
	for _, match := range nearMiss.FindAllStringSubmatch(string(document.Text(in.content)), -1) {
		dollars, prefix, name := match[1], match[2], match[3]
		if _, set := u.Variables[name]; dollars == "$" && prefix != "site." && (set || prefix != "") && !in.inline {
			u.warn("%s: ${%s%s} stays as it is: for the site's variable, write ${site.%[3]s}", in.name, prefix, name)
		}
	}
}

// unknown tells whether an expanded text has a variable that only the site knows.
func (r *renderer) unknown(text string) bool {
	return r.AnySite && strings.Contains(text, variablePrefix)
}

// useAlternatives uses all that a path with variables may name at some site.
func (u *unit) useAlternatives(name string) {
	matches, _ := fs.Glob(u.root.FS(), reference.ReplaceAllString(name, "*")) // a malformed pattern matches nothing
	for _, match := range matches {
		if real, _, err := u.resolve(match); err == nil && !strings.Contains("/"+match, "/.git") {
			u.used[real], u.claims[real] = true, true
		}
	}
}

// expandNode fills in the variables of a parsed document, so that no value can change its structure. If typed, a scalar
// without quotes may become a number or a boolean. The key is the node's own, and parent the one above.
func (r *renderer) expandNode(node *yaml.Node, typed bool, parent, key string) error {
	if node.Kind == yaml.ScalarNode && strings.Contains(node.Value, variablePrefix) {
		value, err := r.expand(node.Value)
		if err != nil {
			return fmt.Errorf("line %d: %w", node.Line, err)
		}
		if node.Value = value; typed && node.Style == 0 && isLiteral(value) && !onlyStrings(parent, key) {
			node.Tag = ""
		} else {
			node.Tag, node.Style = "!!str", yaml.DoubleQuotedStyle
		}
	}
	for i, child := range node.Content {
		var err error
		if node.Kind == yaml.SequenceNode {
			err = r.expandNode(child, typed, parent, key)
		} else {
			err = r.expandNode(child, typed && i%2 == 1, key, node.Content[i-i%2].Value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isLiteral is true of numbers and booleans that are written back the same: not of 1.10, 007 or no.
func isLiteral(text string) bool {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return strconv.FormatInt(n, 10) == text
	}
	if f, err := strconv.ParseFloat(text, 64); err == nil {
		return strings.Contains(text, ".") && strconv.FormatFloat(f, 'f', -1, 64) == text
	}
	return text == "true" || text == "false"
}

// onlyStrings tells where Kubernetes takes no number, so that a file does not fail just at the site that is named 17.
func onlyStrings(parent, key string) bool {
	switch parent {
	case "labels", "annotations", "matchLabels", "nodeSelector", "selector", "data", "stringData",
		"commonLabels", "commonAnnotations", "pairs":
		return true
	}
	switch key {
	case "name", "namespace", "image", "args", "command", "newTag", "namePrefix", "nameSuffix":
		return true
	}
	return parent == "env" && key == "value"
}
