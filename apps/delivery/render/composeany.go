package render

import (
	"path"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"

	"github.com/rundigitalplatform/rookery/apps/delivery/document"
)

// withoutUnknown is for Options.AnySite. It drops what a Compose file cannot be read with while its variables are
// unknown, such as a port, and uses the files that those values may name. Images stay, to be reported.
func (p *project) withoutUnknown(in input, environment types.Mapping) ([]byte, error) {
	documents, err := document.Parse(in.content)
	if err != nil {
		return in.content, nil // the library reports it
	}
	changed := false
	for _, top := range documents {
		changed = p.dropUnknown(top, environment) || changed
	}
	if !changed {
		return in.content, nil
	}
	return document.Encode(documents)
}

// dropUnknown removes the keys of such values, and the items of lists that have any.
func (p *project) dropUnknown(node *yaml.Node, environment types.Mapping) (changed bool) {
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
		if key == "include" || key == "extends" || key == "label_file" { // refer reports these
			kept = append(kept, entry...)
			continue
		}
		text, _ := p.interpolate(child.Value, environment.Resolve, template.WithoutLogging) // the library reports an error
		unknown, inner := child.Kind == yaml.ScalarNode && key != "image" && p.unknown(text), p.dropUnknown(child, environment)
		if unknown {
			p.usePossible(text)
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
func (p *project) usePossible(text string) {
	name, _, _ := strings.Cut(text, ":")
	if fixed := reference.ReplaceAllString(name, ""); fixed != "" && !path.IsAbs(fixed) && strings.Contains(fixed, ".") {
		p.useAlternatives(path.Join(p.dir, name))
	}
}
