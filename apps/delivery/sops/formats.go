package sops

import (
	"errors"
	"fmt"
	"path"
	"regexp"
	"strings"

	"filippo.io/age"
	"go.yaml.in/yaml/v3"

	"github.com/rundigitalplatform/rookery/apps/delivery/document"
)

// decryptTree decrypts YAML, JSON, and the JSON in which SOPS keeps a binary file. One MAC covers all documents.
func decryptTree(name string, text []byte, identities []age.Identity) (*File, error) {
	documents, err := document.Parse(text)
	if err != nil {
		return nil, err
	}
	var m metadata
	for _, top := range documents {
		node := document.Field(top, metadataKey)
		if node == nil || m.MAC != "" && m.MAC != document.String(node, "mac") {
			return nil, errors.New("its documents were not encrypted together: give each a file of its own")
		}
		if err := node.Decode(&m); err != nil {
			return nil, fmt.Errorf("the metadata of SOPS: %w", err)
		}
	}
	d, err := newDecrypter(m, identities)
	if err != nil {
		return nil, err
	}
	for _, top := range documents {
		if err := d.node(top, nil); err != nil {
			return nil, err
		}
	}
	if err := d.verify(); err != nil {
		return nil, err
	}
	file := &File{Secrets: d.secrets}
	switch top := documents[0]; {
	case !document.IsJSON(text):
		file.Content, err = document.Encode(documents)
	case len(top.Content) == 2 && top.Content[0].Value == "data" && path.Ext(name) != ".json":
		var data string
		err = top.Content[1].Decode(&data)
		file.Content = []byte(data)
	default:
		file.Content, err = document.EncodeJSON(top)
	}
	if err != nil { // its text may quote a value
		return nil, errors.New("what it decrypts to does not fit its format")
	}
	return file, nil
}

// node decrypts a node in place, and removes comments and the metadata.
func (d *decrypter) node(node *yaml.Node, path []string) error {
	node.HeadComment, node.LineComment, node.FootComment = "", "", ""
	children := node.Content
	node.Content = nil
	switch node.Kind {
	case yaml.MappingNode:
		for i := 0; i < len(children); i += 2 {
			key, value := children[i], children[i+1]
			if key.HeadComment, key.LineComment, key.FootComment = "", "", ""; path == nil && key.Value == metadataKey {
				continue
			}
			if err := d.node(value, append(path, key.Value)); err != nil {
				return err
			}
			node.Content = append(node.Content, key, value)
		}
	case yaml.SequenceNode:
		for _, item := range children {
			isComment := strings.HasPrefix(item.Value, valuePrefix) && strings.HasSuffix(item.Value, ",type:comment]")
			if err := d.node(item, path); err != nil {
				return err
			} else if !isComment {
				node.Content = append(node.Content, item)
			}
		}
	case yaml.ScalarNode:
		return d.scalar(node, path)
	default: // SOPS writes no aliases
		return errChanged
	}
	return nil
}

func (d *decrypter) scalar(node *yaml.Node, path []string) error {
	var value any
	if err := node.Decode(&value); err != nil {
		return err
	}
	value, err := d.value(value, path)
	if err != nil || !strings.HasPrefix(node.Value, valuePrefix) {
		return err
	}
	if text, isString := value.(string); isString {
		*node = yaml.Node{Style: yaml.DoubleQuotedStyle}
		node.SetString(text)
		return nil
	}
	return node.Encode(value)
}

var dotenvStanza = regexp.MustCompile(`^sops_(?:key_groups__list_(\d+)__map_)?age__list_\d+__map_enc$`)

func decryptDotenv(text string, identities []age.Identity) (*File, error) {
	var names, values []string
	for i, line := range strings.Split(text, "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		name, value, found := strings.Cut(line, "=")
		if !found {
			return nil, fmt.Errorf("line %d: %w", i+1, errChanged)
		}
		names, values = append(names, name), append(values, strings.ReplaceAll(value, `\n`, "\n"))
	}
	d, err := newDecrypter(dotenvMetadata(names, values), identities)
	if err != nil {
		return nil, err
	}
	var content []byte
	for i, name := range names {
		if strings.HasPrefix(name, "sops_") {
			continue
		}
		value, err := d.value(values[i], []string{name})
		if err != nil {
			return nil, err
		}
		content = fmt.Appendf(content, "%s=%s\n", name, strings.ReplaceAll(fmt.Sprint(value), "\n", `\n`))
	}
	if err := d.verify(); err != nil {
		return nil, err
	}
	return &File{Content: content, Secrets: d.secrets}, nil
}

func dotenvMetadata(names, values []string) metadata {
	fields := map[string]string{}
	for i, name := range names {
		fields[name] = values[i]
	}
	m := metadata{
		LastModified: fields["sops_lastmodified"], MAC: fields["sops_mac"],
		MACOnlyEncrypted: fields["sops_mac_only_encrypted"] == "true",
	}
	for _, name := range names {
		if match := dotenvStanza.FindStringSubmatch(name); match == nil {
			continue
		} else if group := match[1]; group != "" && group != "0" {
			m.KeyGroups = make([]keyGroup, 2)
		}
		m.Age = append(m.Age, stanza{Enc: fields[name], Recipient: fields[strings.TrimSuffix(name, "enc")+"recipient"]})
	}
	return m
}
