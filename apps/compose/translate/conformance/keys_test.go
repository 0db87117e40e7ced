package conformance

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/schema"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/load"
)

const page = "docs/reference/compose.md"

// specified returns the keys of the specification without the names that users choose, such as services.ports.target.
func specified() (keys []string) {
	for _, path := range schema.AttributePaths() {
		parts := slices.DeleteFunc(path.Parts(), func(part string) bool { return part == "*" || part == "[]" })
		keys = append(keys, strings.Join(parts, "."))
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// documented returns the result that the page has for each key.
func documented(t *testing.T) map[string]string {
	t.Helper()
	text, err := os.ReadFile("../../../../" + page)
	if err != nil {
		t.Fatal(err)
	}
	sections := map[string][]string{
		"Top level": {""}, "Services": {"services."}, "Networks": {"networks."}, "Volumes": {"volumes."},
		"Configs and secrets": {"configs.", "secrets."},
	}
	results, keys, quoted := map[string]string{}, specified(), regexp.MustCompile("`([^`]+)`")
	var prefixes []string
	for line := range strings.Lines(string(text)) {
		if title, found := strings.CutPrefix(line, "## "); found {
			prefixes = sections[strings.TrimSpace(title)]
		}
		cells := strings.Split(line, "|")
		if prefixes == nil || len(cells) < 5 || !strings.HasPrefix(line, "| `") {
			continue
		}
		result := strings.TrimSpace(cells[2])
		if !slices.Contains([]string{"kept", "ignored", "warned", "refused"}, result) || strings.Contains(cells[3], "TODO") {
			t.Errorf("%s has an unfinished row: %s", page, line)
		}
		for _, name := range quoted.FindAllStringSubmatch(cells[1], -1) {
			exists := false
			for _, prefix := range prefixes {
				if slices.Contains(keys, prefix+name[1]) {
					results[prefix+name[1]], exists = result, true
				}
			}
			if !exists {
				t.Errorf("%s has the key %s%s, which the specification lacks", page, prefixes[0], name[1])
			}
		}
	}
	return results
}

// rowOf returns the key whose row stands for a key: its own, or the nearest above it. The row of a section that is kept
// stands for nothing below it.
func rowOf(results map[string]string, key string) string {
	for row := key; ; row = row[:strings.LastIndex(row, ".")] {
		if top := !strings.Contains(row, "."); top && row != key && row != "include" && results[row] == "kept" {
			return ""
		} else if results[row] != "" {
			return row
		} else if top {
			return ""
		}
	}
}

// actsElsewhere tells whether a key is acted on by another package than the translation, whose tests prove it.
func actsElsewhere(key string) bool {
	return regexp.MustCompile(`^(include|services\.(extends|attach|build|pull_policy|pull_refresh_after))(\.|$)`).MatchString(key)
}

func TestEachKeyHasARowAndAnExample(t *testing.T) {
	results, keys := documented(t), specified()
	shown := map[string]bool{}
	for _, e := range examples(t) {
		shown[e.key] = true
		if !slices.Contains(keys, e.key) {
			t.Errorf("there is an example of %s, which the specification lacks", e.key)
		}
	}
	for _, key := range keys {
		if slices.ContainsFunc(keys, func(other string) bool { return strings.HasPrefix(other, key+".") }) {
			continue
		}
		switch row := rowOf(results, key); {
		case row == "":
			t.Errorf("%s has no row for %s", page, key)
		case shown[key], results[row] != "kept" && shown[row], results[row] == "kept" && actsElsewhere(key):
		case strings.HasPrefix(key, "services.pre_start.") && shown["services.pre_start"]: // a service's keys again
		default:
			t.Errorf("testdata/keys.txt has no example of %s", key)
		}
	}
}

func TestEachKeyDoesWhatItsRowSays(t *testing.T) {
	results, dir := documented(t), exampleDirectory(t)
	for _, e := range examples(t) {
		t.Run(e.key, func(t *testing.T) {
			without, with := checkedPlan(t, mustLoad(t, dir, e.without())), checkedPlan(t, mustLoad(t, dir, e.with()))
			worst := compose.Severity(-1)
			for _, finding := range with.Findings {
				if !slices.Contains(without.Findings, finding) {
					worst = max(worst, finding.Severity)
				}
			}
			got := "ignored"
			switch {
			case worst == compose.Refusal:
				got = "refused"
			case worst == compose.Warning:
				got = "warned"
			case asJSON(t, with) != asJSON(t, without):
				got = "kept"
			}
			if want := results[rowOf(results, e.key)]; got != want {
				t.Errorf("%s says %q, and it is %s: %v", page, want, got, with.Findings)
			}
		})
	}
}

// TestRandomProjects combines the examples in services with awkward names. Each plan has to be refused or valid.
func TestRandomProjects(t *testing.T) {
	results, dir := documented(t), exampleDirectory(t)
	all := slices.DeleteFunc(examples(t), func(e example) bool {
		return results[rowOf(results, e.key)] == "refused" || e.service == "" || e.key == "services.profiles"
	})
	names := []string{"web", "Web", "my_app", "my-app", "my.app", "2fa", "_", strings.Repeat("long-", 14)}
	projects := uint64(1500)
	if testing.Short() {
		projects = 150
	}
	var taken uint64
	for seed := range projects {
		random := rand.New(rand.NewPCG(seed, 0))
		var documents []string
		for _, i := range random.Perm(len(names))[:1+random.IntN(3)] {
			for range 1 + random.IntN(4) {
				documents = append(documents, all[random.IntN(len(all))].file(names[i], "$1"))
			}
		}
		text := strings.Join(documents, "---\n")
		project, err := loadText(t, dir, text)
		if err != nil {
			continue // keys that exclude each other
		}
		if len(refusals(checkedPlan(t, project))) == 0 {
			taken++
		}
		if t.Failed() {
			t.Fatalf("seed %d:\n%s", seed, text)
		}
	}
	if taken < projects/3 {
		t.Errorf("only %d of %d projects were taken, which proves little", taken, projects)
	}
}

// example is a line of testdata/keys.txt, which explains it.
type example struct{ key, service, top string }

func examples(t *testing.T) (all []example) {
	t.Helper()
	text, err := os.ReadFile("testdata/keys.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if key, rest, found := strings.Cut(strings.TrimSpace(line), " "); found && key != "#" {
			service, top, _ := strings.Cut(rest, ";;")
			if !strings.Contains(rest, "«") {
				service = "«" + service + "»"
			}
			all = append(all, example{key, strings.TrimSpace(service), strings.TrimSpace(top)})
		}
	}
	return all
}

func (e example) with() string    { return e.file("web", "$1") }
func (e example) without() string { return e.file("web", "$2") }

var marked = regexp.MustCompile(`«([^¦»]*)¦?([^»]*)»`)

func (e example) file(service, choice string) string {
	const db = "db: {image: db, healthcheck: {test: [CMD, ok]}, volumes: [/var/lib/db]}"
	text := "{services: {" + db + ", " + service + ": {image: web}}}\n---\n" +
		"{services: {" + service + ": {" + e.service + "}}, " + e.top + "}\n"
	return marked.ReplaceAllString(text, choice)
}

// exampleDirectory has the files that the examples name.
func exampleDirectory(t *testing.T) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "app")
	err := errors.Join(os.MkdirAll(dir+"/data", 0o755), os.WriteFile(dir+"/data/file", []byte("data"), 0o644),
		os.WriteFile(dir+"/one", []byte("A='1'\n"), 0o644), os.WriteFile(dir+"/two", []byte("A=2\n"), 0o644))
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func loadText(t *testing.T, dir, text string) (*types.Project, error) {
	project, _, err := load.Project(t.Context(), load.Options{
		Files: []string{"-"}, Stdin: strings.NewReader(text), Directory: dir, Environment: []string{"ONE=1", "TWO=2"},
	})
	return project, err
}

func mustLoad(t *testing.T, dir, text string) *types.Project {
	t.Helper()
	project, err := loadText(t, dir, text)
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return project
}
