package main

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The page builds from what is vendored. What a browser fetches first is within the budget, and has neither the editor
// nor the terminal.
func TestFirstPage(t *testing.T) {
	root, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	all, err := page(root)
	if err != nil {
		t.Fatal(err)
	}
	packed, err := all.gzipped()
	if err != nil {
		t.Fatal(err)
	}
	sent := len(packed["index.html.gz"])
	for _, m := range regexp.MustCompile(`(?:href|src)="([^":]+)"`).FindAllStringSubmatch(string(all["index.html"]), -1) {
		data, ok := all[m[1]]
		if !ok {
			t.Errorf("index.html names %s, which is not there", m[1])
		}
		for _, late := range []string{"cm-scroller", "xterm-helper-textarea"} {
			if strings.HasSuffix(m[1], ".js") && strings.Contains(string(data), late) {
				t.Errorf("the first page's %s has %s", m[1], late)
			}
		}
		sent += len(packed[m[1]+".gz"])
	}
	if t.Logf("%d bytes", sent); sent > 150_000 || sent < 20_000 {
		t.Errorf("the first page has %d bytes; want some, and 150,000 at most", sent)
	}
}
