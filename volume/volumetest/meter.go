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

// grown moves a volume, grows it there, and copies it back to where its snapshots were taken at the old size.
func grown(t *testing.T, s volume.Snapshotter) {
	ctx, large := t.Context(), make([]byte, 6<<20)
	_, _ = rand.Read(large)
	must(t, s.Create(ctx, "a", 2<<20))
	small := transfer(t, s, "a", s, "b", volume.Snapshot{})
	must(t, s.Retire(ctx, "a"), s.Create(ctx, "b", 20<<20))
	write(t, pathOf(t, s, "b"), "large", string(large))
	transfer(t, s, "b", s, "a", small)
	same(t, s, "b", "a")
	remove(t, s, "b")

	must(t, s.Clone(ctx, "b", "a", small.ID))
	restore(t, s, "b", small)
	write(t, pathOf(t, s, "b"), "large", string(large))
	remove(t, s, "a")
	remove(t, s, "b")
}
