// Package document reads YAML and JSON files as editors save them, into nodes that know their lines, and gives their
// values as kubectl would. Packages render and sops use it.
package document

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/rundigitalplatform/rookery/internal/yamllimit"
)

// Text returns a file without a byte order mark, with line feeds between its lines, and as UTF-8 if it is UTF-16.
func Text(content []byte) []byte {
	fallback := encoding.Nop
	if len(content) > 1 && content[0] != 0 && content[1] == 0 { // UTF-16 without a mark
		fallback = unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	}
	text := bytes.TrimPrefix(content, []byte("\ufeff")) // the decoder would hide invalid UTF-8 behind this mark
	if decoded, _, err := transform.Bytes(unicode.BOMOverride(fallback.NewDecoder()), text); err == nil {
		text = decoded
	}
	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	if !bytes.Contains(text, []byte("\n")) {
		text = bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
	}
	return text
}

// Parse returns the top node of each document that is not empty. An error names the line. Documents that would
// be too expensive to decode are refused.
func Parse(content []byte) ([]*yaml.Node, error) {
	documents, err := parse(Text(content))
	if err == nil {
		_, err = yamllimit.Measure(documents, yamllimit.ManifestDepth)
	}
	if err != nil {
		return nil, err
	}
	return documents, nil
}

func parse(text []byte) ([]*yaml.Node, error) {
	if !utf8.Valid(text) {
		valid := 0
		for r, size := utf8.DecodeRune(text); r != utf8.RuneError || size > 1; r, size = utf8.DecodeRune(text[valid:]) {
			valid += size
		}
		return nil, fmt.Errorf("line %d is not UTF-8: save the file as UTF-8", lineAt(text, valid))
	}
	if !IsJSON(text) {
		return parseYAML(text)
	}
	documents, err := parseJSON(text)
	if err == nil {
		return documents, nil
	}
	if documents, notYAML := parseYAML(text); notYAML == nil { // YAML's flow style begins alike
		return documents, nil
	}
	return nil, fmt.Errorf("%w%s", err, likelyCause(text))
}

// IsJSON tells whether a text begins as a JSON object does.
func IsJSON(text []byte) bool { return jsonStart.Match(text) }

var (
	jsonStart = regexp.MustCompile(`^\s*\{\s*["}]`)
	// joinedMark is the byte order mark of a file that was appended to another.
	joinedMark = regexp.MustCompile(`(?m)^\x{FEFF}`)
)

func parseYAML(text []byte) (documents []*yaml.Node, _ error) {
	decoder := yaml.NewDecoder(bytes.NewReader(joinedMark.ReplaceAll(text, nil)))
	for {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return documents, nil
		} else if err != nil {
			return nil, fmt.Errorf("%s%s", reword(err), likelyCause(text))
		}
		if top := document.Content[0]; top.ShortTag() != "!!null" {
			documents = append(documents, top)
		}
	}
}

// likelyCause names what the parser's message would not.
func likelyCause(text []byte) string {
	for _, cause := range []struct{ pattern, advice string }{
		{`(?m)^<{7} `, "begins a merge conflict: resolve it"},
		{`(?m)(: |- )[\[{](.*[ \[])?\$\{`, "has a variable between brackets or braces: put quotes around it"},
		{"(?m)^```", "is a Markdown code fence: remove it"},
		{`(?m)^\s*//`, "is a comment, which JSON cannot have and YAML begins with #"},
		{`(?m)^ *[\t\x{A0}]+ *[^\s#"}\]]|[:-]\x{A0}`, "has a tab or a no-break space: replace it with spaces"},
		{`(?m)(^ *|: )\{\{`, "is a template, which only a chart can have"},
	} {
		if at := regexp.MustCompile(cause.pattern).FindIndex(text); at != nil {
			return fmt.Sprintf("; line %d %s", lineAt(text, at[0]), cause.advice)
		}
	}
	return ""
}

var libraryWords = regexp.MustCompile(`^yaml: (unmarshal errors:\s*)?`)

func reword(err error) string { return libraryWords.ReplaceAllString(err.Error(), "") }

func lineAt(text []byte, offset int) int { return 1 + bytes.Count(text[:offset], []byte("\n")) }

// Field returns the value of a key of a mapping, or nil. The mapping may be nil, or another kind of node.
func Field(mapping *yaml.Node, key string) *yaml.Node {
	if mapping == nil || mapping.Kind != yaml.MappingNode {
		return nil
	}
	for i := 0; i < len(mapping.Content); i += 2 {
		if value := mapping.Content[i+1]; mapping.Content[i].Value == key {
			if value.Alias != nil {
				return value.Alias
			}
			return value
		}
	}
	return nil
}

// String returns the text of the scalar at a key of a mapping, or "".
func String(mapping *yaml.Node, key string) string {
	if value := Field(mapping, key); value != nil {
		return value.Value
	}
	return ""
}

// Encode writes documents as YAML. It changes the style of folded scalars, to which the library would add line breaks.
func Encode(documents []*yaml.Node) ([]byte, error) {
	if len(documents) == 0 {
		return nil, nil
	}
	var text bytes.Buffer
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	for _, document := range documents {
		unfold(document)
		if err := encoder.Encode(document); err != nil {
			return nil, err
		}
	}
	err := encoder.Close()
	return text.Bytes(), err
}

var leadingSpace = regexp.MustCompile(`^\s`) // the library indents such a literal wrongly

func unfold(node *yaml.Node) {
	if node.Style&yaml.FoldedStyle != 0 || leadingSpace.MatchString(node.Value) {
		node.Style = yaml.DoubleQuotedStyle
	}
	for _, child := range node.Content {
		unfold(child)
	}
}
