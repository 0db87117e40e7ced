package contents

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
)

const library = `{"metadata": {"labels": {"compose.rookery.io/claim": "directory"}, "annotations": {
	"compose.rookery.io/source": "library",
	"rookery.io/folder": "{\"peer\": \"h1\", \"path\": \"/mnt/big/photos/library\", \"state\": \"attached\"}"}}}`

func TestADescriptionOutlivesItsCluster(t *testing.T) {
	v, day := Volume{}, time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	const claim, where = "photos/library-0123456789", ", folder h1:/mnt/big/photos/library"
	for i, step := range []struct {
		site  string
		note  Note
		files bool
		want  string
		of    string // the site
		since int    // the step
	}{
		{"a", Note{}, false, "pvc-1: copy", "", 0},
		{"a", Note{Claim: claim, Manifest: library}, false, "photos/./library: copy" + where, "a", 0},
		{"a", Note{Claim: claim}, true, "photos/./library: primary" + where, "a", 2},
		{"b", Note{}, true, "photos/./library: primary" + where, "a", 2},
		{"b", Note{Kept: "orphaned"}, true, "photos/./library: kept (orphaned)" + where, "a", 4},
		{"c", Note{}, true, "photos/./library: kept (orphaned)" + where, "a", 4},
		{"c", Note{Claim: "shop/db"}, true, "shop/db: primary", "c", 6},
	} {
		ledger := Ledger{Site: step.site, Notes: map[string]Note{"pvc-1": step.note}}
		v = ledger.Describe(Volume{Name: "pvc-1", Files: step.files}, v, day.AddDate(0, 0, i))
		if v.String() != step.want || v.Site != step.of || v.Since != day.AddDate(0, 0, step.since) {
			t.Errorf("step %d: %s of the site %q since %s, want %+v", i, v, v.Site, v.Since, step)
		}
	}
}

func TestTargets(t *testing.T) {
	of := func(source string) Volume {
		return Volume{Name: "pvc-1", Namespace: "app", Claim: "c", Source: source, Files: true}
	}
	all := []Volume{
		{Name: "kept-0123456789", Namespace: "app", Claim: "c", Source: "./data/db", Reason: "diverged"},
		{Name: "pvc-2", Namespace: "app", Claim: "c", Source: "./data/db", Reason: "orphaned"},
		of("./data/db"), of("./data"), of("app_db"), of("web:/var/cache"), of("/srv/media"), of("../shared"), of("."), of(""),
		{Name: "pvc-3"}, {Name: "snapcontent-abcdef01-23", Namespace: "app", Claim: "c"},
	}
	want := strings.Fields(`app/data/db.kept-01234567 app.3/data/db app/data/db app.2/data app/app_db app/web/var/cache
		app/srv/media app/shared app/c app.2/c pvc-3 app/c.snapshot-abcdef01`)
	if got := Targets(all); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if ClaimedFile != compose.ClaimedFile {
		t.Errorf("a single file is called %s in its volume", compose.ClaimedFile)
	}
}

func FuzzTargets(f *testing.F) {
	for _, text := range []string{"", ".", "..", "../../etc", "/", "a/../../..", "x.incomplete", "-rf", "a\nb\x00", strings.Repeat("ä/", 3000)} {
		f.Add(text, text, text)
		f.Add("app", "claim", text)
	}
	f.Fuzz(func(t *testing.T, namespace, claim, source string) {
		v := Volume{Name: source, Namespace: namespace, Claim: claim, Source: source}
		kept := v
		kept.Reason = claim
		all := Targets([]Volume{v, v, kept, {Name: namespace}})
		for i, target := range all {
			overlaps := func(other string) bool { return folder.Overlap(other, target) }
			if !filepath.IsLocal(target) || target == "." || strings.ContainsAny(target, "\n\x00") ||
				strings.Contains(target+"/", Incomplete+"/") || slices.ContainsFunc(all[:i], overlaps) {
				t.Errorf("%q among %q", target, all)
			}
		}
	})
}

func TestTheUsersFilesOfTheSameNamesStay(t *testing.T) {
	dir, table := t.TempDir(), Pool{Name: "big"}
	for _, name := range []string{File, "README.txt"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("{}"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := Write(dir, table, Store{}); !errors.Is(err, ErrForeign) {
		t.Errorf("over the user's %s: %v", File, err)
	}
	err := errors.Join(Remove(dir), os.Rename(filepath.Join(dir, File), filepath.Join(dir, "moved")), Write(dir, table, Store{}))
	if text, _ := os.ReadFile(filepath.Join(dir, "README-rookery.txt")); err != nil || !strings.HasPrefix(string(text), title) {
		t.Fatalf("%v, with the README %q", err, text)
	}
	err = Remove(dir)
	left, _ := filepath.Glob(filepath.Join(dir, "*"))
	if text, _ := os.ReadFile(filepath.Join(dir, "README.txt")); err != nil || string(text) != "{}" || len(left) != 2 {
		t.Errorf("%v; the user's README is %q, among %q", err, text, left)
	}
}
