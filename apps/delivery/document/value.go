package document

import (
	"errors"
	"fmt"

	"go.yaml.in/yaml/v3"
	"k8s.io/apimachinery/pkg/util/json"
)

// Map returns a mapping as JSON's types, with int64 for whole numbers. Scalars mean what they do to kubectl and Helm,
// which read YAML 1.1: yes is true, and a date is a string. A key that is there twice is an error. Map changes the tags
// of the nodes.
func Map(mapping *yaml.Node) (map[string]any, error) {
	if mapping.Kind != yaml.MappingNode {
		return nil, fmt.Errorf("line %d: the document is not a mapping of keys to values", mapping.Line)
	}
	if err := retag(mapping); err != nil {
		return nil, err
	}
	var value map[string]any
	if err := mapping.Decode(&value); err != nil {
		return nil, errors.New(reword(err))
	}
	text, err := json.Marshal(value)
	if err != nil {
		return nil, fmt.Errorf("line %d: %w", mapping.Line, err)
	}
	var typed map[string]any
	err = json.Unmarshal(text, &typed)
	return typed, err
}

func retag(node *yaml.Node) error {
	for i, child := range node.Content {
		isKey := node.Kind == yaml.MappingNode && i%2 == 0
		switch {
		case isKey && (child.Kind == yaml.MappingNode || child.Kind == yaml.SequenceNode):
			return fmt.Errorf("line %d: a key is not a string; {{ }} is a template, which only a chart can have", child.Line)
		case child.Kind != yaml.ScalarNode:
			if err := retag(child); err != nil {
				return err
			}
		case child.ShortTag() == "!!merge":
		case isKey, child.ShortTag() == "!!timestamp":
			child.Tag = "!!str"
		case child.Style == 0:
			retagBoolean(child)
		}
	}
	return nil
}

func retagBoolean(plain *yaml.Node) {
	switch plain.Value {
	case "y", "Y", "yes", "Yes", "YES", "on", "On", "ON":
		plain.Tag, plain.Value = "!!bool", "true"
	case "n", "N", "no", "No", "NO", "off", "Off", "OFF":
		plain.Tag, plain.Value = "!!bool", "false"
	}
}
