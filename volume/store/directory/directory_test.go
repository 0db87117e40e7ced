package directory_test

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/directory"
	"github.com/rundigitalplatform/rookery/volume/volumetest"
)

func TestStore(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "volumes")
	volumetest.Run(t, func(*testing.T) volume.Store { return directory.New(dir) })
}

// A removal that was cut off is neither a volume, nor in the way of the next.
func TestRemovalThatWasCutOff(t *testing.T) {
	dir, ctx := t.TempDir(), t.Context()
	s := directory.New(dir)
	for range 2 {
		if err := s.Create(ctx, "a", 0); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(filepath.Join(dir, "a"), filepath.Join(dir, "a.removed")); err != nil {
			t.Fatal(err)
		}
		if names, err := s.List(); err != nil || len(names) != 0 {
			t.Errorf("there is %v, %v", names, err)
		}
		if err := s.Create(ctx, "a", 0); err != nil {
			t.Fatal(err)
		}
		if err := s.Remove(ctx, "a"); err != nil {
			t.Fatal(err)
		}
		if left, err := os.ReadDir(dir); err != nil || len(left) != 0 {
			t.Errorf("left: %v, %v", left, err)
		}
	}
}

func TestUsedCountsDataOnceAndNoHoles(t *testing.T) {
	dir, data := t.TempDir(), make([]byte, 2<<20)
	s, file := directory.New(dir), filepath.Join(dir, "a", "data", "file")
	if n, err := s.Used("a"); !errors.Is(err, volume.ErrMissing) {
		t.Errorf("a volume that is not here takes %d, %v", n, err)
	}
	_, _ = rand.Read(data)
	err := errors.Join(s.Create(t.Context(), "a", 0), os.WriteFile(file, data, 0o600),
		os.Link(file, file+"-again"), os.Truncate(file, 30<<20))
	if err != nil {
		t.Fatal(err)
	}
	if n, err := s.Used("a"); err != nil || n < 2<<20 || n > 3<<20 {
		t.Errorf("2 MiB take %d, %v", n, err)
	}
}
