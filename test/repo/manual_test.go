package repo

import (
	"fmt"
	"net/url"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/manual"
)

// contents are the project's files that are wanted, by name.
func contents(t *testing.T, wanted func(name string) bool) map[string][]byte {
	t.Helper()
	names, err := manual.Files(os.DirFS("."))
	if err != nil {
		t.Fatal(err)
	}
	all := map[string][]byte{}
	for _, name := range names {
		if !wanted(name) {
			continue
		}
		if all[name], err = os.ReadFile(name); err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// Each block of commands on a user's page is run by test/manual, or by a test that the page names.
func TestPagesShowOnlyTestedCommands(t *testing.T) {
	tests, declaration := map[string]bool{}, regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	for _, source := range contents(t, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		for _, m := range declaration.FindAllSubmatch(source, -1) {
			tests[string(m[1])] = true
		}
	}
	for name, markdown := range contents(t, manual.ForUsers) {
		page, err := manual.Parse(markdown)
		if err != nil {
			t.Errorf("%s (see test/manual/README.md):\n%v", name, err)
		}
		for _, test := range page.TestedBy {
			if !tests[test.To] {
				t.Errorf("%s:%d: there is no %s", name, test.Line, test.To)
			}
		}
	}
}

func TestLinksOfPagesResolve(t *testing.T) {
	// Markdown in testdata is a part of a generated page, and its links are checked there.
	isPage := func(name string) bool { return path.Ext(name) == ".md" && !strings.Contains(name, "/testdata/") }
	for name, markdown := range contents(t, isPage) {
		for _, link := range manual.Links(markdown) {
			to, err := url.Parse(link.To)
			switch {
			case err != nil || to.IsAbs():
			case to.Path == "":
				err = resolve(name, to.Fragment)
			default:
				err = resolve(path.Join(path.Dir(name), to.Path), to.Fragment)
			}
			if err != nil {
				t.Errorf("%s:%d: %v", name, link.Line, err)
			}
		}
	}
}

// Comments, messages and scripts name pages by their path in the checkout.
func TestLinksOfSourceResolve(t *testing.T) {
	page := regexp.MustCompile(`(?:^|[^\w/]|\.\./)(docs/[\w/-]+\.md)(?:#([\w-]+))?`)
	isSource := func(name string) bool {
		return !slices.Contains([]string{".md", ".zst", ".gz", ".png"}, path.Ext(name))
	}
	for name, source := range contents(t, isSource) {
		for i, line := range strings.Split(string(source), "\n") {
			if !strings.Contains(line, "docs/") {
				continue
			}
			for _, m := range page.FindAllStringSubmatch(line, -1) {
				if err := resolve(m[1], m[2]); err != nil {
					t.Errorf("%s:%d: %v", name, i+1, err)
				}
			}
		}
	}
}

// resolve is nil if the file exists and, if it is a page, has a heading with that anchor.
func resolve(file, anchor string) error {
	if anchor == "" || path.Ext(file) != ".md" {
		_, err := os.Stat(file)
		return err
	}
	markdown, err := os.ReadFile(file)
	if err == nil && !slices.Contains(manual.Anchors(markdown), anchor) {
		return fmt.Errorf("%s has no heading #%s", file, anchor)
	}
	return err
}
