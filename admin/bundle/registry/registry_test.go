package registry

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/rundigitalplatform/rookery/admin/bundle"
	"github.com/rundigitalplatform/rookery/test/registry"
)

// push adds an image whose only layer is the name of its architecture.
func push(t *testing.T, to *registry.Registry, arch string) (digest string) {
	var file bytes.Buffer
	archive := tar.NewWriter(&file)
	for name, content := range map[string]string{
		"manifest.json": `[{"Config":"config.json","Layers":["layer.tar"]}]`, "layer.tar": arch,
		"config.json": fmt.Sprintf(`{"architecture":%q,"rootfs":{"diff_ids":["sha256:%x"]}}`, arch, sha256.Sum256([]byte(arch))),
	} {
		err := archive.WriteHeader(&tar.Header{Name: name, Size: int64(len(content))})
		if _, unwritten := archive.Write([]byte(content)); err != nil || unwritten != nil {
			t.Fatal(err, unwritten)
		}
	}
	closed := archive.Close()
	digest, err := to.Push("team/app:"+arch, &file)
	if err := errors.Join(closed, err); err != nil {
		t.Fatal(err)
	}
	return digest
}

func TestFetch(t *testing.T) {
	t.Setenv("XDG_RUNTIME_DIR", t.TempDir()) // else logins are looked for in /run/containers, which may be root's
	served := &registry.Registry{}
	server := httptest.NewServer(served)
	defer server.Close()
	host := server.Listener.Addr().String()
	manifests := map[string]string{"amd64": push(t, served, "amd64"), "arm64": push(t, served, "arm64")}
	index, err := served.PushIndex("team/app:1", manifests)
	client := Client{Registries: filepath.Join(t.TempDir(), "registries.conf")}
	conf := fmt.Appendf(nil, "[[registry]]\nlocation = %q\ninsecure = true\n", host)
	if err := errors.Join(err, os.WriteFile(client.Registries, conf, 0o600)); err != nil {
		t.Fatal(err)
	}
	app := host + "/team/app"
	for _, tt := range []struct {
		ref, arch string
		names     []string
		skip      bool
	}{{app + ":1", "arm64", []string{app + ":1"}, false}, {app + ":1@" + index, "amd64", nil, true}} {
		blobs := bundle.Blobs(t.TempDir())
		image, err := client.Fetch(t.Context(), tt.ref, tt.arch, blobs, func(string) bool { return tt.skip })
		digests := slices.Sorted(slices.Values([]string{app + "@" + index, app + "@" + manifests[tt.arch]}))
		if err != nil || image.Arch != tt.arch || !slices.Equal(image.Names, tt.names) || !slices.Equal(image.Digests, digests) ||
			!blobs.Has(image.ID) || blobs.Has(image.Layers[0]) == tt.skip {
			t.Errorf("%s: %+v, %v", tt.ref, image, err)
		}
	}
	for ref, otherArch := range map[string]bool{app + ":1": true, app + ":amd64": true, app + ":missing": false} {
		_, err := client.Fetch(t.Context(), ref, "arm", bundle.Blobs(t.TempDir()), func(string) bool { return false })
		if err == nil || errors.Is(err, bundle.ErrOtherArchitecture) != otherArch {
			t.Errorf("%s for arm: %v", ref, err)
		}
	}
}
