package bundlecmd

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/rundigitalplatform/rookery/cmd/delivery/bundlecmd/request"
	"github.com/rundigitalplatform/rookery/delivery/render"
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
	r := request.Request{Name: "site", Inputs: []string{from}, Path: "shop", Archive: archive}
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
