package binds

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/internal/testing/deepdir"
)

func TestHardLinks(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, names := range []string{
		"downloads/film media/films/film media/again", "downloads/song music/song", "media/own media/own-too", "db/rows backup/rows",
	} {
		first := ""
		for _, name := range strings.Fields(names) {
			err := os.MkdirAll(filepath.Dir(name), 0o755)
			if first == "" {
				first, err = name, errors.Join(err, os.WriteFile(name, []byte(strings.Repeat("x", 1<<16)), 0o644))
			} else {
				err = errors.Join(err, os.Link(first, name))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, tt := range []struct {
		copied, staying, dirs string
		files                 int
	}{
		{"db downloads media missing", "", "downloads media", 1},
		{"downloads", "media music missing", "downloads media music", 2},
		{"db media", "music", "", 0},
		{"db", "downloads media", "", 0},
	} {
		got, err := new(Machine).HardLinks(strings.Fields(tt.copied), strings.Fields(tt.staying))
		if err != nil || strings.Join(got.Dirs, " ") != tt.dirs || got.Files != tt.files || got.Bytes > int64(tt.files)<<17 {
			t.Errorf("%s beside %s: %#v, %v", tt.copied, tt.staying, got, err)
		}
	}
}

func TestLongPathsAreExamined(t *testing.T) {
	a, b := t.TempDir(), t.TempDir()
	file := deepdir.Make(t, a) + "/file"
	if err := errors.Join(os.WriteFile(file, nil, 0o644), os.Link(file, b+"/link")); err != nil {
		t.Fatal(err)
	}
	if got, err := new(Machine).HardLinks([]string{a, b}, nil); err != nil || got.Files != 1 {
		t.Errorf("the hard links are %#v, %v", got, err)
	}
	if why, err := new(Machine).Unfit(a, false); why != "" || err != nil {
		t.Errorf("the folder is not replicated: %q, %v", why, err)
	}
}
