// Package yamllimit refuses YAML that is cheap to parse and expensive to decode. The libraries count aliases but not
// their bytes, and take quadratic time for depth and for keys. docs/reference/limits.md states the limits.
package yamllimit

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"go.yaml.in/yaml/v3"
)

const (
	// ManifestDepth is for Kubernetes' objects, of which the deepest real ones have some 50 levels.
	ManifestDepth = 1000
	// ValueBytes is what a key or a value counts for beside its text: about its size once it is decoded.
	ValueBytes = 64
	// maxAliased bounds what the aliases of one file stand for.
	maxAliased = 16 << 20
	// maxKeys bounds a mapping, in which the library compares each key with every other.
	maxKeys = 20_000
)

// ErrExceeded is wrapped by the error about any limit.
var ErrExceeded = errors.New("the YAML is too complex")

// Parse returns the top node of each document, and the size that [Measure] finds. With an error that is not
// [ErrExceeded] they are those of the documents before a malformed one.
func Parse(text []byte, depth int) (documents []*yaml.Node, size int, _ error) {
	m := meter{depth: depth}
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return documents, m.size, nil
		} else if err != nil {
			return documents, m.size, err
		}
		if err := m.add(document.Content, 0, nil); err != nil {
			return nil, 0, err
		}
		documents = append(documents, document.Content...)
	}
}

// Measure returns the bytes that the documents of a file have with their aliases expanded. It fails for more levels
// than depth, and so for an alias that contains itself.
func Measure(documents []*yaml.Node, depth int) (size int, _ error) {
	m := meter{depth: depth}
	err := m.add(documents, 0, nil)
	return m.size, err
}

type meter struct{ depth, size, aliased int }

// add counts the nodes of one level. via is the outermost alias that has led to them, or nil.
func (m *meter) add(nodes []*yaml.Node, level int, via *yaml.Node) error {
	for _, node := range nodes {
		via := via
		if node.Alias != nil {
			if via == nil {
				via = node
			}
			node = node.Alias
		}
		size := ValueBytes + len(node.Value)
		if m.size += size; via != nil {
			m.aliased += size
		}
		switch {
		case level > m.depth:
			return fmt.Errorf("line %d: %w: it is nested more than %d levels deep, or an alias contains itself: flatten it",
				node.Line, ErrExceeded, m.depth)
		case m.aliased > maxAliased:
			return fmt.Errorf("line %d: %w: its aliases expand to more than %d MiB: use fewer",
				via.Line, ErrExceeded, maxAliased>>20)
		case node.Kind == yaml.MappingNode && len(node.Content) > 2*maxKeys:
			return fmt.Errorf("line %d: %w: a mapping has more than %d keys: split it", node.Line, ErrExceeded, maxKeys)
		}
		if err := m.add(node.Content, level+1, via); err != nil {
			return err
		}
	}
	return nil
}
