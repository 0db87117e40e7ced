package document

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"go.yaml.in/yaml/v3"
)

// jsonReader makes nodes of JSON. The YAML parser knows neither its surrogate pairs nor one value after another.
type jsonReader struct {
	*json.Decoder
	text         []byte
	line, offset int
}

// maxDepth is that of the YAML parser.
const maxDepth = 10000

func parseJSON(text []byte) (documents []*yaml.Node, _ error) {
	r := &jsonReader{Decoder: json.NewDecoder(bytes.NewReader(text)), text: text, line: 1}
	r.UseNumber()
	for len(bytes.TrimSpace(text[r.InputOffset():])) > 0 {
		node, err := r.node(0)
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", lineAt(text, int(r.InputOffset())), err)
		}
		documents = append(documents, node)
	}
	return documents, nil
}

func (r *jsonReader) node(depth int) (*yaml.Node, error) {
	token, err := r.Token()
	if err != nil {
		return nil, err
	}
	r.line += bytes.Count(r.text[r.offset:r.InputOffset()], []byte("\n"))
	r.offset = int(r.InputOffset())
	node := &yaml.Node{Kind: yaml.ScalarNode, Line: r.line, Value: fmt.Sprint(token)}
	switch token := token.(type) {
	case nil:
		node.Value = "null"
	case string:
		node.Tag, node.Style = "!!str", yaml.DoubleQuotedStyle
	case json.Delim:
		if node.Kind, node.Value = yaml.MappingNode, ""; token == '[' {
			node.Kind = yaml.SequenceNode
		}
		return node, r.children(node, depth+1)
	}
	return node, nil
}

func (r *jsonReader) children(node *yaml.Node, depth int) error {
	if depth > maxDepth {
		return errors.New("it is nested too deeply")
	}
	for r.More() {
		child, err := r.node(depth)
		if err != nil {
			return err
		}
		node.Content = append(node.Content, child)
	}
	_, err := r.Token()
	return err
}

// EncodeJSON writes a document that has no aliases as JSON, with its keys in their order.
func EncodeJSON(document *yaml.Node) ([]byte, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetIndent("", "\t")
	err := encoder.Encode(ordered{document})
	return text.Bytes(), err
}

type ordered struct{ node *yaml.Node }

func (o ordered) MarshalJSON() ([]byte, error) {
	if o.node.Kind == yaml.ScalarNode {
		var value any
		if err := o.node.Decode(&value); err != nil {
			return nil, err
		}
		return json.Marshal(value)
	}
	text, end, separators := []byte("["), byte(']'), ",,"
	if o.node.Kind == yaml.MappingNode {
		text, end, separators = []byte("{"), '}', ",:"
	}
	for i, child := range o.node.Content {
		if i > 0 {
			text = append(text, separators[i%2])
		}
		part, err := ordered{child}.MarshalJSON()
		if err != nil {
			return nil, err
		}
		text = append(text, part...)
	}
	return append(text, end), nil
}
