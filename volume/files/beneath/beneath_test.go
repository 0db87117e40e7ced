package beneath

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestWalkWhileDirectoriesGo: a pod may delete what is just being looked at.
func TestWalkWhileDirectoriesGo(t *testing.T) {
	top := t.TempDir()
	for _, name := range []string{"a", "b", "c"} {
		if err := os.Mkdir(filepath.Join(top, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	d, err := Open(top)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	var seen []string
	err = d.Walk("", func(path string, _ int, _ *unix.Stat_t) error {
		seen = append(seen, path)
		if path == "a" {
			return os.Remove(filepath.Join(top, path))
		}
		return nil
	})
	if want := []string{"", "a", "b", "c"}; err != nil || !slices.Equal(seen, want) {
		t.Errorf("saw %q, %v; want %q", seen, err, want)
	}
}

// This means most with GOARCH=arm or 386.
func TestTimesAfter2038(t *testing.T) {
	d, err := Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	want := time.Date(2100, 1, 2, 3, 4, 5, 6, time.UTC)
	err = errors.Join(
		d.On("", func(fd int) error { return SetTimes(fd, want, want) }),
		d.Change("link", func(dir int, name string) error { return unix.Symlinkat("nowhere", dir, name) }),
		d.On("link", func(fd int) error { return SetTimes(fd, want, want) }),
		d.Unshare(t.Context(), "link"),
	)
	for _, path := range []string{"", "link"} {
		err = errors.Join(err, d.On(path, func(fd int) error {
			_, got, err := Times(fd)
			if !got.Equal(want) {
				t.Errorf("%q is of %v", path, got)
			}
			return err
		}))
	}
	if err != nil {
		t.Error(err)
	}
}
