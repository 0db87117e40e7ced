package contents

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// Incomplete ends the name of what has only a part of a volume's files. No target does.
const Incomplete = ".incomplete"

// Targets returns, for each volume, the relative path at which its files are put back, such as photos/library.
// Whatever a table says, each is local, and none is or contains another.
func Targets(all []Volume) []string {
	targets := make([]string, len(all))
	for _, role := range []Role{Primary, Copy, Kept, Snapshot} { // the current data gets the plain name
		for i, v := range all {
			if v.role() == role {
				targets[i] = v.freeTarget(targets)
			}
		}
	}
	return targets
}

func (v Volume) freeTarget(taken []string) string {
	top, rest := v.target()
	target := path.Join(top, rest)
	overlaps := func(other string) bool { return other != "" && folder.Overlap(other, target) }
	for n := 2; slices.ContainsFunc(taken, overlaps); n++ {
		target = path.Join(fmt.Sprint(top, ".", n), rest)
	}
	return target
}

// target is the project's directory, and the path in it.
func (v Volume) target() (top, rest string) {
	var names []string
	for name := range strings.SplitSeq(strings.ReplaceAll(cmp.Or(v.Source, v.Claim), ":/", "/"), "/") {
		if name != "" && name != "." && name != ".." {
			names = append(names, fileName(name))
		}
	}
	if v.Claim == "" || len(names) > deepest {
		return fileName(v.Name), ""
	}
	rest = cmp.Or(path.Join(names...), fileName(v.Claim))
	if role := v.role(); role == Snapshot || role == Kept && !v.Orphaned() {
		rest += fmt.Sprintf(".%s-%.8s", role, fileName(v.Name[strings.Index(v.Name, "-")+1:]))
	}
	return fileName(v.Namespace), rest
}

const (
	deepest = 16  // names of a path that is put back as it was
	longest = 180 // bytes of a name, which leaves room for its endings
)

// fileName makes a text the name of a file, which no command takes for an option.
func fileName(text string) string {
	name := strings.Map(func(r rune) rune {
		if r == '/' || !unicode.IsPrint(r) {
			return '_'
		}
		return r
	}, printable.Cut(strings.ToValidUTF8(text, "_"), longest))
	if strings.Trim(name, ".") == "" || strings.HasPrefix(name, "-") || strings.HasSuffix(name, Incomplete) {
		return "_" + name + "_"
	}
	return name
}
