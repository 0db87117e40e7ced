package render

import (
	"path"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"

	"github.com/rundigitalplatform/rookery/delivery/document"
)

// withoutUnknown is for Options.AnySite. It drops what a Compose file cannot be read with while its variables are
// unknown, such as a port, and uses the files that those values may name. Images stay, to be reported.
func (p *project) withoutUnknown(in input, environment types.Mapping) ([]byte, error) {
	documents, err := document.Parse(in.content)
	if err != nil {
		return in.content, nil // the library reports it
	}
	s, changed := scanner{p, p.dir, environment}, false
	for _, top := range documents {
		changed = s.dropUnknown(top) || changed
	}
	if !changed {
		return in.content, nil
	}
	return document.Encode(documents)
}

// dropUnknown removes the keys of such values, and the items of lists that have any.
func (s scanner) dropUnknown(node *yaml.Node) (changed bool) {
	var kept []*yaml.Node
	for i, child := range node.Content {
		isMapping := node.Kind == yaml.MappingNode
		if isMapping && i%2 == 0 {
			continue
		}
		entry, key := node.Content[i:i+1], ""
		if isMapping {
			entry, key = node.Content[i-1:i+1], node.Content[i-1].Value
		}
		text := s.text(child.Value)
		unknown, inner := child.Kind == yaml.ScalarNode && key != "image" && s.unknown(text), s.dropUnknown(child)
		if unknown {
			s.usePossible(text)
		}
		if unknown && (key == "file" || child.Anchor != "") { // a secret needs some file, and an alias its anchor
			child.Value, unknown, inner = "./unknown", false, true
		}
		if changed = changed || unknown || inner; !unknown && (isMapping || !inner) {
			kept = append(kept, entry...)
		}
	}
	node.Content = kept
	return changed
}

// usePossible uses what a value may name if it is a relative path, or a mount of one. One that is only a variable is not.
func (s scanner) usePossible(text string) {
	name, _, _ := strings.Cut(text, ":")
	if fixed := reference.ReplaceAllString(name, ""); fixed != "" && !path.IsAbs(fixed) && strings.Contains(fixed, ".") {
		s.useAlternatives(path.Join(s.dir, name))
	}
}
