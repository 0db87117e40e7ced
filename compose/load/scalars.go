package load

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/schema"
	"go.yaml.in/yaml/v3"
)

// quoteScalars puts quotes around each number and boolean that stands where the specification has only a string, as in
// `user: 1000`, `version: 3.8` and `command: [sleep, 60]`. The library would refuse these. Lines keep their numbers,
// and text that is not YAML is returned as it is, for the library to say what is wrong.
func quoteScalars(text []byte) []byte {
	q := quoter{seen: map[visit]bool{}, found: map[*yaml.Node]bool{}}
	if err := json.Unmarshal([]byte(schema.Schema), &q.root); err != nil {
		panic(err) // it is a constant
	}
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		if decoder.Decode(&document) != nil {
			break
		}
		for _, top := range document.Content {
			q.walk(top, []*rule{&q.root})
		}
	}
	lines := strings.Split(string(text), "\n")
	fromTheRight := func(a, b *yaml.Node) int { return cmp.Compare(b.Column, a.Column) }
	for _, node := range slices.SortedFunc(maps.Keys(q.found), fromTheRight) {
		if node.Line <= len(lines) {
			lines[node.Line-1] = quoteIn(lines[node.Line-1], node)
		}
	}
	return []byte(strings.Join(lines, "\n"))
}

// quoteIn quotes the scalar in its line. Its column counts characters, and is that of its anchor if it has one.
func quoteIn(line string, scalar *yaml.Node) string {
	characters := []rune(line)
	start := scalar.Column - 1
	if scalar.Anchor != "" {
		start += len("&" + scalar.Anchor)
	}
	start = min(start, len(characters))
	space, rest, found := strings.Cut(string(characters[start:]), scalar.Value)
	if !found || strings.TrimSpace(space) != "" {
		return line
	}
	return string(characters[:start]) + space + `"` + scalar.Value + `"` + rest
}

// rule is what this file needs of a JSON schema.
type rule struct {
	Ref               string           `json:"$ref"`
	Definitions       map[string]*rule `json:"$defs"`
	Type              any              // a name, or a list of names
	OneOf, AllOf      []*rule
	Properties        map[string]*rule
	PatternProperties map[string]*rule
	Items             *rule
}

func (r *rule) allows(name string) bool {
	names, _ := r.Type.([]any)
	return r.Type == name || slices.Contains(names, any(name))
}

type quoter struct {
	root  rule
	seen  map[visit]bool // aliases can form cycles, and multiply
	found map[*yaml.Node]bool
}

type visit struct {
	node *yaml.Node
	rule *rule
}

// walk finds the scalars to quote in a node that has to meet one of the rules.
func (q *quoter) walk(node *yaml.Node, rules []*rule) {
	if len(rules) == 0 || q.seen[visit{node, rules[0]}] {
		return
	}
	q.seen[visit{node, rules[0]}] = true
	switch node.Kind {
	case yaml.AliasNode:
		q.walk(node.Alias, rules)
	case yaml.MappingNode:
		for pair := range slices.Chunk(node.Content, 2) {
			q.walkPair(pair[0], pair[1], rules)
		}
	case yaml.SequenceNode:
		var items []*rule
		for _, r := range q.alternatives(rules) {
			if r.Items != nil {
				items = append(items, r.Items)
			}
		}
		for _, item := range node.Content {
			q.walk(item, items)
		}
	case yaml.ScalarNode:
		allowed := func(name string) bool {
			return slices.ContainsFunc(q.alternatives(rules), func(r *rule) bool { return r.allows(name) })
		}
		if types := schemaTypes(node); types != nil && allowed("string") && !slices.ContainsFunc(types, allowed) {
			q.found[node] = true
		}
	}
}

func (q *quoter) walkPair(key, value *yaml.Node, rules []*rule) {
	if key.Tag == "!!merge" {
		merged := []*yaml.Node{value}
		if value.Kind == yaml.SequenceNode {
			merged = value.Content
		}
		for _, mapping := range merged {
			q.walk(mapping, rules)
		}
		return
	}
	if schemaTypes(key) != nil {
		q.found[key] = true
	}
	var below []*rule
	for _, r := range q.alternatives(rules) {
		if property := r.Properties[key.Value]; property != nil {
			below = append(below, property)
		}
		for pattern, property := range r.PatternProperties {
			if pattern != "^x-" {
				below = append(below, property)
			}
		}
	}
	q.walk(value, below)
}

// alternatives returns the rules with all those that they refer to or combine.
func (q *quoter) alternatives(rules []*rule) (all []*rule) {
	for _, r := range rules {
		inner := slices.Concat(r.OneOf, r.AllOf)
		if definition := q.root.Definitions[strings.TrimPrefix(r.Ref, "#/$defs/")]; definition != nil {
			inner = append(inner, definition)
		}
		all = append(append(all, r), q.alternatives(inner)...)
	}
	return all
}

// schemaTypes returns the types of a JSON schema that a plain number or boolean meets, and nil for any other node.
func schemaTypes(node *yaml.Node) []string {
	switch {
	case node.Style != 0:
		return nil
	case node.Tag == "!!int":
		return []string{"integer", "number"}
	case node.Tag == "!!float":
		return []string{"number"}
	case node.Tag == "!!bool":
		return []string{"boolean"}
	}
	return nil
}
