package annotations

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	root = "../../.."
	page = "docs/reference/annotations.md"
)

var ownKey = regexp.MustCompile(`(?:[a-z]+\.)?rookery\.io/[a-z]+(?:-[a-z]+)*`)

// otherNames look like keys, and are neither annotations nor labels of objects.
func otherNames() []string {
	return []string{
		"rookery.io/ingress", "rookery.io/gateway", "rookery.io/volume-files", "rookery.io/trial-pod-failed",
		"rookery.io/session", "rookery.io/session-latest", "rookery.io/signed-in",
		"rookery.io/session-id", "rookery.io/session-expires",
		"rookery.io/depends-on", "rookery.io/lost", "rookery.io/no-place", "compose.rookery.io/stopped", "compose.rookery.io/files",
		"rookery.io/checkpoint", "rookery.io/restoring", "rookery.io/peers", "delivery.rookery.io/sources",
	}
}

// inSource has each name under rookery.io that the product's code or a sample has, with a file that has it.
func inSource(t *testing.T) map[string]string {
	t.Helper()
	found := map[string]string{}
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", "bin", "test", "testdata", "third_party"}, d.Name()):
			return filepath.SkipDir
		case strings.HasSuffix(path, "cmd/internal/cli"): // its annotations are of commands and flags
			return filepath.SkipDir
		case d.IsDir(), strings.HasSuffix(path, "_test.go"), strings.Contains(path, "apiserver/annotations/"),
			!slices.Contains([]string{".go", ".js", ".yaml"}, filepath.Ext(path)):
			return nil
		}
		text, err := os.ReadFile(path)
		for _, name := range ownKey.FindAllString(string(text), -1) {
			found[name] = path
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func TestTableHasTheKeysOfTheSource(t *testing.T) {
	found := inSource(t)
	for _, k := range table() {
		if found[k.name] == "" {
			t.Errorf("no code has %s: remove it from the table and from %s", k.name, page)
		}
		delete(found, k.name)
	}
	for name, path := range found {
		if !slices.Contains(otherNames(), name) {
			t.Errorf("%s has %s: add it to the table and to %s", path, name, page)
		}
	}
}

func TestPageHasTheTable(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root, page))
	if err != nil {
		t.Fatal(err)
	}
	type row struct{ section, on string }
	rows, section := map[string]row{}, ""
	for line := range strings.Lines(string(text)) {
		if title, ok := strings.CutPrefix(line, "## "); ok {
			section = strings.TrimSpace(title)
		}
		if cells := strings.Split(line, "|"); len(cells) > 3 && ownKey.MatchString(cells[1]) {
			rows[ownKey.FindString(cells[1])] = row{section, strings.TrimSpace(cells[2])}
		}
	}
	for _, k := range table() {
		want := row{"Set by users", cmp.Or(strings.Join(k.kinds, ", "), "any object")}
		if k.managed {
			want.section = "Written by Rookery"
		}
		if k.field == Label {
			want.on += " (label)"
		}
		if rows[k.name] != want {
			t.Errorf("%s has %q for %s, want %q", page, rows[k.name], k.name, want)
		}
		delete(rows, k.name)
	}
	for _, name := range otherNames() {
		if _, ok := rows[name]; !ok {
			t.Errorf("%s has no row for %s", page, name)
		}
		delete(rows, name)
	}
	for name := range rows {
		t.Errorf("%s has %s, which does not exist", page, name)
	}
}
