package bundle

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/admin/machines"
	"github.com/rundigitalplatform/rookery/runtime"
)

// emptyEngine has no image until it is pulled. Its archive is the names of the images.
type emptyEngine struct{}

func (emptyEngine) Image(context.Context, string) (runtime.Image, error) {
	return runtime.Image{}, runtime.ErrNotFound
}

func (emptyEngine) PullImage(context.Context, string, *runtime.RegistryAuth) (runtime.Image, error) {
	return runtime.Image{ID: "1", Names: []string{"docker.io/library/web:1"}, Digests: []string{"web@sha256:b"}}, nil
}

func (emptyEngine) SaveImages(_ context.Context, names []string, to io.Writer) error {
	_, err := io.WriteString(to, strings.Join(names, " "))
	return err
}

func TestASiteIsPackedWithItsProgress(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	for _, name := range []string{"program", "app.yaml", "notes.txt"} {
		if err := os.WriteFile(filepath.Join(from, name), []byte(name), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	metered := 0
	site := Site{
		Offer: machines.Offer{Program: filepath.Join(from, "program")}, Manifests: []string{from}, Out: io.Discard,
		Images: []string{"web:1"}, Engine: emptyEngine{}, Digests: map[string][]string{"1": {"web@sha256:a"}},
		Meter: func(label string, total int64) (io.Writer, func()) {
			var count bytes.Buffer
			return &count, func() {
				if metered++; count.Len() == 0 || total != 0 && int64(count.Len()) != total {
					t.Errorf("%s: %d of %d bytes were counted", label, count.Len(), total)
				}
			}
		},
	}
	path := filepath.Join(to, "site.tar.zst")
	if err := site.Pack(t.Context(), path); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(to); err != nil || len(left) != 1 {
		t.Errorf("beside the bundle there are %v, %v", left, err)
	}
	info, err := unpackFile(path, to, site.Meter)
	var names []string
	for _, part := range info.Parts {
		names = append(names, part.Name)
	}
	if err != nil || !slices.Equal(names, []string{Program, "manifests/000-app.yaml", ImageArchive}) ||
		!slices.Equal(info.Digests["1"], []string{"web@sha256:a", "web@sha256:b"}) || metered != 3 {
		t.Errorf("%+v, %v, with %d meters", info, err, metered)
	}
	if saved, err := os.ReadFile(filepath.Join(to, ImageArchive)); string(saved) != "docker.io/library/web:1" {
		t.Errorf("the images are %q, %v", saved, err)
	}
}

func TestPackReplacesOnlyABundle(t *testing.T) {
	dir := t.TempDir()
	notes, empty := filepath.Join(dir, "notes.yaml"), filepath.Join(dir, "empty")
	for path, text := range map[string]string{notes: "kind: Pod", empty: ""} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	site := Site{Offer: machines.Offer{Program: notes}, Out: io.Discard}
	for _, path := range []string{notes, dir} {
		if err := site.Pack(t.Context(), path); err == nil || !strings.Contains(err.Error(), "is not a bundle") {
			t.Errorf("over %s: %v", path, err)
		}
	}
	if text, err := os.ReadFile(notes); string(text) != "kind: Pod" {
		t.Errorf("the file has %q, %v", text, err)
	}
	for _, there := range []string{"an empty file", "a bundle"} {
		if err := site.Pack(t.Context(), empty); err != nil {
			t.Errorf("over %s: %v", there, err)
		}
	}
}
