package load

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"
)

// quoteScalars puts quotes around each number and boolean that stands where the specification has only a string, as in
// `user: 1000`, `version: 3.8` and `command: [sleep, 60]`. The library would refuse these. Lines keep their numbers.
func quoteScalars(text []byte, scalars map[*yaml.Node]bool) []byte {
	lines := strings.Split(string(text), "\n")
	byLine := map[int][]*yaml.Node{}
	fromTheLeft := func(a, b *yaml.Node) int { return cmp.Compare(a.Column, b.Column) }
	for _, node := range slices.SortedFunc(maps.Keys(scalars), fromTheLeft) {
		byLine[node.Line-1] = append(byLine[node.Line-1], node)
	}
	for i, nodes := range byLine {
		if i < len(lines) {
			lines[i] = quoteIn([]rune(lines[i]), nodes)
		}
	}
	return []byte(strings.Join(lines, "\n"))
}

// quoteIn quotes the scalars of a line. A column counts characters, and is that of the anchor if there is one.
func quoteIn(line []rune, scalars []*yaml.Node) string {
	var quoted strings.Builder
	done := 0
	for _, scalar := range scalars {
		start := scalar.Column - 1
		if scalar.Anchor != "" {
			start += len("&" + scalar.Anchor)
		}
		for start < len(line) && unicode.IsSpace(line[start]) {
			start++
		}
		if end := start + len(scalar.Value); start >= done && end <= len(line) && string(line[start:end]) == scalar.Value {
			quoted.WriteString(string(line[done:start]) + `"` + scalar.Value + `"`)
			done = end
		}
	}
	return quoted.String() + string(line[done:])
}
