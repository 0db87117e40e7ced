package exposed

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"strings"
	"testing"
	"time"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := cmp.Or(errs...); err != nil {
		t.Fatal(err)
	}
}

func TestNoLinkLeadsOut(t *testing.T) {
	top := t.TempDir()
	t.Chdir(top)
	must(t, os.MkdirAll("data/part", 0o755), os.Mkdir("private", 0o700), os.Mkdir("srv", 0o755))
	for link, target := range map[string]string{
		"mine": "private", "alias": "data", "chain": "data/out", "srv/older": "../private", "data/loop": "loop",
		"data/in": "part", "data/out": top + "/private", "data/up": "in/../..", "data/new": "../missing", "data/part/up": "..",
	} {
		must(t, os.Symlink(target, link))
	}
	dirs := Dirs{{Path: top + "/data"}, {Path: top + "/data/part"}, {Path: top + "/srv", Since: time.Now().Add(time.Hour)}}
	for path, want := range map[string]string{
		"mine/a": "private/a", "alias/in/a": "data/part/a", "srv/older": "private",
		"data/out": "", "alias/out/a": "", "chain": "", "data/up": "", "data/new": "", "data/part/up": "", "data/loop": "",
	} {
		if got, _, err := dirs.Resolve(top + "/" + path); strings.TrimPrefix(got, top+"/") != want || (err != nil) != (want == "") {
			t.Errorf("%s leads to %q, want %q: %v", path, got, want, err)
		}
	}
}

func TestAFileIsNotExchangedAfterItsCheck(t *testing.T) {
	peer, data := t.TempDir(), t.TempDir()
	must(t, Note(peer, data), Note(peer, "/dev"), os.WriteFile(data+"/f", []byte("own"), 0o600), os.WriteFile(peer+"/key", nil, 0o600))
	dirs, err := Read(peer)
	must(t, err, dirs.With(data+"/f", func(name string) error {
		must(t, os.Remove(data+"/f"), os.Symlink(peer+"/key", data+"/f"))
		text, err := os.ReadFile(name)
		if string(text) != "own" {
			t.Errorf("it has read %q", text)
		}
		return err
	}))
	if _, err := fs.ReadFile(dirs.Files(), data[1:]+"/f"); !errors.As(err, new(*LinkError)) || len(dirs) != 1 {
		t.Errorf("with %v the link gives %v", dirs, err)
	}
}
