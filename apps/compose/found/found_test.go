package found

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/apps/compose/binds"
)

func TestMatch(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2026, 1, n, 0, 0, 0, 0, time.UTC) }
	cover, ordinary := Place{Path: "/d/lib", Empty: true, Cover: true}, Place{Path: "/d/lib"}
	data := func(name, claim, path string, changed int, edits ...func(*folder.Found)) folder.Found {
		f := folder.Found{Name: name, Path: path, Changed: day(changed)}
		f.Namespace, f.Claim, _ = strings.Cut(claim, "/")
		for _, edit := range edits {
			edit(&f)
		}
		return f
	}
	copied := func(f *folder.Found) { f.Copy, f.Dir = true, "-copy" }
	refused := func(f *folder.Found) { f.Refused = "why" }
	inUse := func(f *folder.Found) { f.Refused, f.InUse = "why", true }
	bound := func(f *folder.Found) { f.Bound = "app/lib" }
	partial := func(f *folder.Found) { f.Refused, f.Partial = "why", true }
	moved := Place{Path: "/e/lib", Empty: true, Cover: true, CoverOf: "old/c"}
	type all = []folder.Found
	for _, tt := range []struct {
		name   string
		place  Place // whose own files are of the 3rd to the 5th
		volume string
		data   all
		want   string
	}{
		{"by its claim", cover, "", all{data("a", "app/lib", "/elsewhere/lib", 1)}, "use a"},
		{"a named volume", Place{}, "", all{data("a", "app/lib", "", 1), data("b", "tv/lib", "", 2)}, "use a"},
		{"by its path", cover, "", all{data("a", "old/c", "/d/lib", 1)}, "use a"},
		{"by its cover", moved, "", all{data("a", "old/c", "/d/lib", 1)}, "use a"},
		{"a notice that names another folder", moved, "", all{data("a", "old/c", "/d/secrets", 1)}, "missing"},
		{"the newest", cover, "", all{data("a", "app/lib", "", 1), data("b", "app/lib", "", 2)}, "use b, other a"},
		{"the primary", cover, "", all{data("a", "app/lib", "", 1, copied), data("a", "app/lib", "", 1)}, "use a"},
		{"a newer copy", cover, "", all{data("a", "app/lib", "", 1), data("a", "app/lib", "", 2, copied)}, "use a-copy"},
		{"newer files", ordinary, "", all{data("a", "app/lib", "", 4)}, "newer a"},
		{"a fresh clone", ordinary, "", all{data("a", "app/lib", "", 2)}, "use a"},
		{"the same files", ordinary, "", all{data("a", "app/lib", "", 5)}, "use a"},
		{"a cover alone", cover, "", nil, "missing"},
		{"a new folder", ordinary, "", nil, ""},
		{"a new volume", Place{}, "", nil, "empty"},
		{"data that is not trusted", Place{}, "", all{data("a", "app/lib", "", 1, refused)}, "missing a"},
		{"half released", cover, "", all{data("a", "app/lib", "", 1, partial)}, "missing a"},
		{"half released, and joined", ordinary, "", all{data("a", "app/lib", "", 1, partial)}, "other a"},
		{"another peer's", Place{}, "", all{data("a", "app/lib", "", 1, inUse)}, "empty, other a"},
		{"another claim's volume", cover, "", all{data("a", "old/c", "/d/lib", 1, bound)}, "missing"},
		{"an interrupted up", cover, "a", all{data("a", "app/lib", "", 1, bound), data("b", "app/lib", "", 2)}, "use a, other b"},
	} {
		claim := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "app", Name: "lib"}}
		claim.Spec.VolumeName = tt.volume
		o, err := Match("app", []Item{{Claim: claim, Place: tt.place}}, folder.Findings{Data: tt.data},
			func(string) (folder.Span, error) { return folder.Span{First: day(3), Last: day(5)}, nil })
		var got []string
		for what, items := range map[string][]Item{"use": o.Items, "missing": o.Missing, "newer": o.Newer, "empty": o.Empty} {
			for _, i := range items {
				f := cmp.Or(i.Data, &folder.Found{})
				got = append(got, strings.TrimSpace(what+" "+f.Name+f.Dir))
			}
		}
		for _, f := range o.Others {
			got = append(got, "other "+f.Name)
		}
		if err != nil || strings.Join(got, ", ") != tt.want {
			t.Errorf("%s: %q, %v, want %s", tt.name, got, err, tt.want)
		}
	}
}

func TestAClaimThatExistsHidesNothing(t *testing.T) {
	cover, earlier := Place{Path: "/d/lib", Empty: true, Cover: true}, folder.Found{Name: "a", Namespace: "app", Claim: "lib"}
	for name, tt := range map[string]struct {
		place          Place
		volume         string // of the claim that exists
		asked, refused bool
	}{
		"a cover":                 {cover, "", false, true},
		"a cover, with a volume":  {cover, "b", true, true},
		"data that was asked for": {Place{}, "b", true, true},
		"a usual up":              {Place{}, "b", false, false},
		"data that it has":        {Place{}, "a", true, false},
	} {
		claim := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "app", Name: "lib"}}
		old, data := claim.DeepCopy(), []folder.Found{earlier}
		old.Spec.VolumeName = tt.volume
		items := Existing([]Item{{Claim: claim, Place: tt.place}}, map[string]*v1.PersistentVolumeClaim{"lib": old}, data, tt.asked)
		o, err := Match("app", items, folder.Findings{Data: data}, nil)
		if text := o.MissingError().Error(); err != nil || o.Items != nil || strings.Contains(text, "delete pvc lib") != tt.refused {
			t.Errorf("%s: %+v, %v", name, o, err)
		}
	}
}

func TestPlaces(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"lib/" + folder.Notice: "the volume of the claim old/lib-1 while", "data/db/rows": "", "live/x": ""} {
		name = filepath.Join(dir, name)
		if err := cmp.Or(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	places := func(keys ...string) (map[string]Place, error) {
		var sources []binds.Source
		for _, key := range keys {
			sources = append(sources, binds.Source{Key: key, Path: filepath.Join(dir, key)})
		}
		return Places(plainDisk{}, sources, []folder.Entry{{Path: filepath.Join(dir, "live")}}, []folder.Found{{Source: "./a.db", File: true}})
	}
	got, err := places("lib", "lib/thumbs", "data", "data/db", "live", "a.db")
	if want := fmt.Sprintf("map[a.db:{%[1]s/a.db true true false } data:{%[1]s/data false false false } "+
		"lib:{%[1]s/lib false true true old/lib-1}]", dir); err != nil || fmt.Sprint(got) != want {
		t.Errorf("got %v, %v, want %s", got, err, want)
	}
	if _, err := places("lib/thumbs"); err == nil {
		t.Error("a part of a cover begins empty")
	}
}

// plainDisk has no mounts and no symlinks.
type plainDisk struct{ binds.Disk }

func (plainDisk) Look(path string) (binds.Facts, error) {
	if isCover(path) {
		return binds.Facts{Path: path}, binds.ErrCovered
	}
	_, err := os.Stat(path)
	return binds.Facts{Path: path, Missing: err != nil, Empty: err != nil}, nil
}
