package bundlecmd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/rundigitalplatform/rookery/admin/bundle"
	"github.com/rundigitalplatform/rookery/apps/delivery/render"
	"github.com/rundigitalplatform/rookery/cmd/internal/bundlerequest"
)

func TestWhatIsPackedRendersAtASite(t *testing.T) {
	const pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nspec: {containers: [{name: a, image: 'app:1'}, " +
		"{name: b, image: 'side:${site.TAG}'}]}\n"
	from, archive, site := t.TempDir(), filepath.Join(t.TempDir(), "files.tar"), t.TempDir()
	err := os.CopyFS(from, fstest.MapFS{
		"base/pod.yaml":           {Data: []byte(pod)},
		"base/kustomization.yaml": {Data: []byte("resources: [pod.yaml]")},
		"shop/kustomization.yaml": {Data: []byte("resources: [../base]\nimages: [{name: app, newTag: '2'}]")},
		"other/secret.yaml":       {Data: []byte("of another site")},
		"fleet.key":               {Data: []byte("a private key")},
	})
	if err != nil {
		t.Fatal(err)
	}
	r := bundlerequest.Request{Name: "site", Inputs: []string{from}, Path: "shop", Archive: archive}
	packed, err := pack(t.Context(), r, t.TempDir())
	if err != nil || !slices.Equal(packed.Images, []string{"app:2"}) || !strings.Contains(packed.Unknown, "TAG") {
		t.Fatalf("without the variable: %+v, %v", packed, err)
	}
	r.Variables = map[string]string{"TAG": "7"}
	if packed, err = pack(t.Context(), r, t.TempDir()); err != nil || !slices.Equal(packed.Images, []string{"app:2", "side:7"}) {
		t.Fatalf("with the variable: %+v, %v", packed, err)
	}
	unpacked := untar(archive, site)
	top, err := os.ReadDir(site)
	if err := errors.Join(unpacked, err); err != nil || len(top) != 2 {
		t.Fatalf("the site gets %v, %v", top, err)
	}
	contents, err := render.Render(t.Context(), render.Options{Root: site, Path: r.Path, Variables: r.Variables})
	if err != nil || len(contents.Objects) != 1 {
		t.Errorf("at the site: %+v, %v", contents, err)
	}
}

func TestMistakesOfPacking(t *testing.T) {
	private, public, err := bundle.GenerateKey("")
	if err != nil {
		t.Fatal(err)
	}
	const encrypted = "untrusted comment: x\nRWRTY0Iy"
	for _, tt := range []struct{ name, text, want string }{
		{"fleet.key", string(private), "fleet.key is a private key"},
		{"fleet.key", encrypted + strings.Repeat("A", 200), "fleet.key is a private key"},
		{"fleet.pub", string(public), "[] <nil>"},
		{"age.txt", "AGE-SECRET-KEY-1" + strings.Repeat("Q", 58), "age.txt has a private age key"},
	} {
		from := t.TempDir()
		err := os.CopyFS(from, fstest.MapFS{
			"compose.yaml":   {Data: []byte("services: {a: {image: 'a:1', volumes: ['./www:/www:ro']}}")},
			"www/" + tt.name: {Data: []byte(tt.text)},
		})
		if err != nil {
			t.Fatal(err)
		}
		r := bundlerequest.Request{Name: "site", Inputs: []string{from}, Archive: filepath.Join(t.TempDir(), "files.tar")}
		packed, err := pack(t.Context(), r, t.TempDir())
		if got := fmt.Sprint(packed.Warnings, err); !strings.Contains(got, tt.want) {
			t.Errorf("%s: %s, want %q", tt.name, got, tt.want)
		}
	}
}

func TestAnOverlayAloneNamesTheCure(t *testing.T) {
	from := t.TempDir()
	if err := os.WriteFile(from+"/kustomization.yaml", []byte("resources: [../base]"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := pack(t.Context(), bundlerequest.Request{Inputs: []string{from}}, t.TempDir()); !strings.Contains(fmt.Sprint(err), "--path") {
		t.Errorf("got %v", err)
	}
}
