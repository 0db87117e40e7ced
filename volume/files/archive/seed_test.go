package archive

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
)

// seedTree makes a directory with a mode, and files by pairs of a name and a content.
func seedTree(t *testing.T, mode fs.FileMode, files ...string) string {
	t.Helper()
	privileged.Require(t)
	dir := t.TempDir()
	err := os.Chmod(dir, mode)
	for i := 0; i < len(files); i += 2 {
		path := filepath.Join(dir, files[i])
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(files[i+1]), 0o644))
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// seedText renders the owner and mode of a directory, and its files.
func seedText(t *testing.T, dir string) string {
	t.Helper()
	info, err := os.Stat(dir)
	if err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprintf("%d %o", info.Sys().(*syscall.Stat_t).Uid, info.Mode().Perm())
	err = fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && strings.HasPrefix(name, ".rookery") {
			text += " " + name
		} else if err == nil && !entry.IsDir() {
			var content []byte
			content, err = os.ReadFile(filepath.Join(dir, name))
			text += fmt.Sprintf(" %s=%s", name, content)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func mustSeed(t *testing.T, dir, source string) {
	t.Helper()
	if err := Seed(t.Context(), dir, func() (string, error) { return source, nil }, func() func() { return func() {} }); err != nil {
		t.Fatal(err)
	}
}

func TestSeed(t *testing.T) {
	image := seedTree(t, 0o750, "a", "image", "sub/b", "image")
	if err := os.Chown(image, 70, 70); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name  string
		files []string
		want  string
	}{
		{"empty", nil, "70 750 a=image sub/b=image"},
		{"with data", []string{"x", "data"}, "0 777 x=data"},
		{"interrupted in the copy", []string{seeding + "/a", "im"}, "70 750 a=image sub/b=image"},
		{"interrupted, and written to since", []string{seeding + "/a", "im", "a", "data"}, "70 750 a=data sub/b=image"},
		{"interrupted in the moves", []string{"a", "image", seeded + "/sub/b", "image"}, "0 777 a=image sub/b=image"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := seedTree(t, 0o777, c.files...)
			if err := Settle(dir); err != nil { // a pod gets the volume whatever was interrupted
				t.Fatal(err)
			}
			mustSeed(t, dir, image)
			if got := seedText(t, dir); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func TestSeedKeepsTheModeThatAContainerHasSet(t *testing.T) {
	dir, image := seedTree(t, 0o777), seedTree(t, 0o700)
	mustSeed(t, dir, "")
	if got := seedText(t, dir); got != "0 755" {
		t.Fatalf("without a source it is %s", got)
	}
	if _, err := syscall.Getxattr(dir, ownedMark, nil); err != nil {
		t.Skipf("this file system has no trusted attributes: %v", err)
	}
	if err := os.Chmod(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	mustSeed(t, dir, image)
	if got := seedText(t, dir); got != "0 777" {
		t.Errorf("it is %s", got)
	}
}
