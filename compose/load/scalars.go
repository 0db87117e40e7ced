package load

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// quoteScalars puts quotes around each number and boolean that stands where the specification has only a string, as in
// `user: 1000`, `version: 3.8` and `command: [sleep, 60]`. The library would refuse these. Lines keep their numbers.
func quoteScalars(text []byte, scalars map[*yaml.Node]bool) []byte {
	lines := strings.Split(string(text), "\n")
	fromTheRight := func(a, b *yaml.Node) int { return cmp.Compare(b.Column, a.Column) }
	for _, node := range slices.SortedFunc(maps.Keys(scalars), fromTheRight) {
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
