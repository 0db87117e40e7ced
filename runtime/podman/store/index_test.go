package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/rundigitalplatform/rookery/runtime"
)

func TestReadIndex(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"images.json":                        `[{"id":"a","big-data-names":["manifest-sha256:index","manifest-sha256:own","manifest"]},{"id":"b"}]`,
		"a/" + fileOf("manifest-sha256:own"): `{"layers":[]}`,
		"a/" + fileOf("manifest-sha256:index"): `{"manifests":[{"platform":{"os":"linux","architecture":"arm64"}},
			{"platform":{"os":"unknown","architecture":"unknown"}},{"platform":{"os":"linux","architecture":"amd64"}}]}`,
	} {
		path := filepath.Join(dir, "overlay-images", name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	if index, err := ReadIndex(dir, "sha256:a"); fmt.Sprint(index) != "{sha256:index [amd64 arm64]}" {
		t.Errorf("%v, %v", index, err)
	}
	if index, err := ReadIndex(dir, "sha256:b"); !errors.Is(err, runtime.ErrNotFound) {
		t.Errorf("without an index: %v, %v", index, err)
	}
}
