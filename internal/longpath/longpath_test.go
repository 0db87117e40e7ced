package longpath

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/internal/testing/deepdir"
)

func TestWalk(t *testing.T) {
	top := t.TempDir()
	deep := deepdir.Make(t, top)
	err := errors.Join(os.Mkdir(deep+"/a", 0o755), os.WriteFile(deep+"/a/skipped", nil, 0o644),
		os.WriteFile(deep+"/b\xff", nil, 0o644), os.Symlink(top, deep+"/link"),
		os.WriteFile(deep+"/stop", nil, 0o644), os.WriteFile(top+"/unseen", nil, 0o644))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	err = Walk(top, func(path string, entry Entry, err error) error {
		if err != nil {
			return err
		}
		_, byInfo := entry.Info()
		_, byPath := os.Lstat(entry.Short)
		if err := errors.Join(byInfo, byPath); err != nil {
			return err
		}
		if !strings.HasPrefix(top+"/"+deepdir.Path(), path) {
			got = append(got, strings.TrimPrefix(path, top+"/"+deepdir.Path()))
		}
		return map[string]error{"a": fs.SkipDir, "stop": fs.SkipAll}[entry.Name()]
	})
	if want := []string{"/a", "/b\xff", "/link", "/stop"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestWalkReportsAnUnreadableDirectory(t *testing.T) {
	top := t.TempDir()
	err := Walk(top, func(path string, _ Entry, err error) error {
		if err != nil {
			return err
		}
		return os.Remove(path)
	})
	if !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v", err)
	}
}
