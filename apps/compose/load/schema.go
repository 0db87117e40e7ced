package load

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/schema"
	"go.yaml.in/yaml/v3"

	"github.com/rundigitalplatform/rookery/internal/suggest"
)

// findMisfits holds a file against the specification's schema. It finds nothing in text that is not YAML, for the
// library to say what is wrong.
func findMisfits(text []byte) *misfits {
	m := &misfits{seen: map[visit]bool{}, scalars: map[*yaml.Node]bool{}}
	if err := json.Unmarshal([]byte(schema.Schema), &m.root); err != nil {
		panic(err) // it is a constant
	}
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		if decoder.Decode(&document) != nil {
			return m
		}
		for _, top := range document.Content {
			m.walk(top, "", []*rule{&m.root})
		}
	}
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
	// Each of these is false for a mapping that has no other keys than its properties.
	AdditionalProperties, UnevaluatedProperties any
}

func (r *rule) allows(name string) bool {
	names, _ := r.Type.([]any)
	return r.Type == name || slices.Contains(names, any(name))
}

// misfits are the parts of one file that do not fit the schema.
type misfits struct {
	root rule
	seen map[visit]bool // aliases can form cycles, and multiply
	// scalars are the numbers and booleans that have to be strings.
	scalars map[*yaml.Node]bool
	// unknown has a line for each key that the specification lacks.
	unknown []string
}

type visit struct {
	node *yaml.Node
	rule *rule
}

// walk searches a node that has to meet one of the rules. Its path ends with a dot, unless it is empty.
func (m *misfits) walk(node *yaml.Node, path string, rules []*rule) {
	if len(rules) == 0 || m.seen[visit{node, rules[0]}] {
		return
	}
	m.seen[visit{node, rules[0]}] = true
	switch node.Kind {
	case yaml.AliasNode:
		m.walk(node.Alias, path, rules)
	case yaml.MappingNode:
		for pair := range slices.Chunk(node.Content, 2) {
			m.walkPair(pair[0], pair[1], path, rules)
		}
	case yaml.SequenceNode:
		var items []*rule
		for _, r := range m.alternatives(rules) {
			if r.Items != nil {
				items = append(items, r.Items)
			}
		}
		for _, item := range node.Content {
			m.walk(item, path, items)
		}
	case yaml.ScalarNode:
		allowed := func(name string) bool {
			return slices.ContainsFunc(m.alternatives(rules), func(r *rule) bool { return r.allows(name) })
		}
		if types := schemaTypes(node); types != nil && allowed("string") && !slices.ContainsFunc(types, allowed) {
			m.scalars[node] = true
		}
	}
}

func (m *misfits) walkPair(key, value *yaml.Node, path string, rules []*rule) {
	if key.Tag == "!!merge" {
		merged := []*yaml.Node{value}
		if value.Kind == yaml.SequenceNode {
			merged = value.Content
		}
		for _, mapping := range merged {
			m.walk(mapping, path, rules)
		}
		return
	}
	if schemaTypes(key) != nil {
		m.scalars[key] = true
	}
	var below []*rule
	for _, r := range m.alternatives(rules) {
		if property := r.Properties[key.Value]; property != nil {
			below = append(below, property)
		}
		for pattern, property := range r.PatternProperties {
			if pattern != "^x-" {
				below = append(below, property)
			}
		}
	}
	if len(below) == 0 && !strings.HasPrefix(key.Value, "x-") {
		m.noteUnknown(key, path, m.alternatives(rules))
	}
	m.walk(value, path+key.Value+".", below)
}

// noteUnknown notes a key that none of the rules has, unless they allow any.
func (m *misfits) noteUnknown(key *yaml.Node, path string, rules []*rule) {
	known, closed := []string{}, false
	for _, r := range rules {
		known = slices.AppendSeq(known, maps.Keys(r.Properties))
		closed = closed || r.AdditionalProperties == false || r.UnevaluatedProperties == false
	}
	if slices.Sort(known); !closed {
		return
	}
	line := fmt.Sprintf("line %d: %s%s: there is no such key", key.Line, path, key.Value)
	if near := suggest.Nearest(key.Value, known); near != "" {
		line += fmt.Sprintf("; did you mean %q?", near)
	}
	m.unknown = append(m.unknown, line)
}

// alternatives returns the rules with all those that they refer to or combine.
func (m *misfits) alternatives(rules []*rule) (all []*rule) {
	for _, r := range rules {
		inner := slices.Concat(r.OneOf, r.AllOf)
		if definition := m.root.Definitions[strings.TrimPrefix(r.Ref, "#/$defs/")]; definition != nil {
			inner = append(inner, definition)
		}
		all = append(append(all, r), m.alternatives(inner)...)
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
