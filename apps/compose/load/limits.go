package load

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
)

// The limits of a project, each more than ten times what the largest published ones need. docs/reference/limits.md
// states them.
const (
	maxFile      = 4 << 20
	maxDepth     = 100 // of YAML, and of include and extends
	maxIncludes  = 1000
	maxServices  = 1000
	maxPorts     = 100_000 // the library makes an object of each port of a range
	maxDocuments = 100     // of a file: the library validates the whole project after each
	maxExpanded  = 32 << 20
	// maxLineWork bounds a line's bytes times its variables with a default: after each of those, the library searches
	// the rest of the line again.
	maxLineWork = 4 << 20
)

// readEnough stops when it has what checkSize refuses.
func readEnough(r io.Reader) ([]byte, error) { return io.ReadAll(io.LimitReader(r, maxFile+1)) }

func checkSize(path string, content []byte) error {
	if len(content) > maxFile {
		return fmt.Errorf("%s has more than %d MiB: mount large values as files", path, maxFile>>20)
	}
	return nil
}

var withDefault = regexp.MustCompile(`\$\{\w+:?[-+?]`)

func checkLines(text string) error {
	for line := range strings.Lines(text) {
		if n := len(withDefault.FindAllStringIndex(line, -1)); n > maxLineWork/len(line) {
			return fmt.Errorf("a line of %d bytes has %d variables with a default, which is too many: split it", len(line), n)
		}
	}
	return nil
}

// budget counts the bytes that a project expands to.
type budget struct {
	ctx   context.Context
	spent int
}

// spend fails from the time that the limit is passed, or the context ends.
func (b *budget) spend(bytes int) error {
	if b.spent = min(b.spent+bytes, maxExpanded+1); b.spent > maxExpanded {
		return fmt.Errorf("variables, aliases, include and extends expand to more than %d MiB: "+
			"look for ones that repeat each other", maxExpanded>>20)
	}
	return context.Cause(b.ctx)
}

// counting spends each value that is looked up. They are empty once that fails, so the caller has to spend afterwards.
func (b *budget) counting(lookup template.Mapping) func(string) (string, bool) {
	return func(name string) (string, bool) {
		value, set := lookup(name)
		if b.spend(len(value)) != nil {
			return "", true
		}
		return value, set
	}
}

// substitute is Substitute within the limits.
func (o reading) substitute(text string, lookup template.Mapping) (string, error) {
	if err := cmp.Or(o.spend(0), checkLines(text)); err != nil {
		return "", err
	}
	text, err := o.Substitute(text, o.counting(lookup))
	return text, cmp.Or(o.spend(0), err)
}
