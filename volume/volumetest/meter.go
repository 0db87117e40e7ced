package volumetest

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/rundigitalplatform/rookery/volume"
)

// measured counts data once, and no holes.
func measured(t *testing.T, s volume.Snapshotter) {
	meter, ok := s.(volume.Meter)
	if !ok {
		t.Skip("the store is no Meter")
	}
	if n, err := meter.Used("a"); !errors.Is(err, volume.ErrMissing) {
		t.Errorf("a volume that is not here takes %d, %v", n, err)
	}
	path, data := create(t, s, "a"), make([]byte, 2<<20)
	snapshot(t, s, "a")
	_, _ = rand.Read(data)
	write(t, path, "file", string(data))
	file := filepath.Join(path, "file")
	must(t, os.Link(file, file+"-again"), os.Truncate(file, 30<<20))
	snapshot(t, s, "a")
	for _, what := range []string{"its files", "its newest snapshot"} {
		if n, err := meter.Used("a"); err != nil || n < 2<<20 || n > 3<<20 {
			t.Errorf("2 MiB in %s take %d, %v", what, n, err)
		}
		must(t, s.Retire(t.Context(), "a"))
	}
	remove(t, s, "a")
}
