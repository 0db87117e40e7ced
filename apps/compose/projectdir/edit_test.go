package projectdir

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rundigitalplatform/rookery/api/compose"
)

func stored(nameAndText ...string) compose.Files {
	files := compose.Files{Compose: []string{"compose.yaml"}}
	for i := 0; i < len(nameAndText); i += 2 {
		files.Files = append(files.Files, compose.File{Name: nameAndText[i], Text: nameAndText[i+1]})
	}
	return files
}

// registered is a directory with these files, of mode 640.
func registered(t *testing.T, files compose.Files) Registration {
	data, dir := t.TempDir(), t.TempDir()
	for _, f := range files.Files {
		path := filepath.Join(dir, f.Name)
		if err := cmp.Or(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(f.Text), 0o600),
			os.Chmod(path, 0o640)); err != nil {
			t.Fatal(err)
		}
	}
	if err := Register(data, "shop", dir, false); err != nil {
		t.Fatal(err)
	}
	for _, other := range [][2]string{{"shop", "/etc"}, {"blog", dir}, {"../" + registryDir + "/shop", dir}} {
		if _, err := Registered(data, other[0], other[1]); err == nil {
			t.Errorf("%q counts as registered", other)
		}
	}
	r, err := Registered(data, "shop", dir)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestAnEditKeepsOwnersModesAndOtherVariables(t *testing.T) {
	r := registered(t, stored("compose.yaml", "old", ".env", "# mine\nTAG='1' # pinned\nUNUSED=x\n", "gone.conf", "kept"))
	owner := os.Getuid()
	if owner == 0 {
		owner = 1234
	}
	for _, name := range []string{".", "compose.yaml", ".env", "gone.conf"} {
		if err := os.Chown(filepath.Join(r.Directory, name), owner, -1); err != nil {
			t.Fatal(err)
		}
	}
	e := Edit{stored("compose.yaml", "old", ".env", "TAG=1\n", "gone.conf", "kept"),
		stored("compose.yaml", "new", ".env", "TAG=2\n", "conf/a/site.conf", "on")}
	if err := r.Apply(e, true); err != nil {
		t.Fatal(err)
	} else if text, _ := os.ReadFile(filepath.Join(r.Directory, "compose.yaml")); string(text) != "old" {
		t.Fatalf("a dry run has written %q", text)
	}
	if err := cmp.Or(r.Apply(e, false), r.Apply(e, false)); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]struct {
		text string
		mode os.FileMode
	}{
		"compose.yaml": {"new", 0o640}, ".env": {"# mine\nTAG=2 # pinned\nUNUSED=x\n", 0o640},
		"gone.conf": {"kept", 0o640}, "conf/a/site.conf": {"on", 0o644},
	} {
		text, _ := os.ReadFile(filepath.Join(r.Directory, name))
		info, err := os.Stat(filepath.Join(r.Directory, name))
		if err != nil || string(text) != want.text || info.Mode() != want.mode || int(info.Sys().(*syscall.Stat_t).Uid) != owner {
			t.Errorf("%s has %q: %+v, %v", name, text, info, err)
		}
	}
}

func TestAnEditOverwritesNoChangeAndFollowsNoLink(t *testing.T) {
	before := stored("compose.yaml", "old", "conf/site.conf", "old")
	after := stored("compose.yaml", "new", "conf/site.conf", "new", "added", "new")
	linked := func(name string) func(string) error {
		return func(dir string) error {
			path, aside := filepath.Join(dir, name), filepath.Join(t.TempDir(), "aside")
			return cmp.Or(os.Rename(path, aside), os.Symlink(aside, path))
		}
	}
	for _, c := range []struct {
		says  string
		spoil func(dir string) error
	}{
		{"is not the one", func(dir string) error { return os.WriteFile(dir+"/conf/site.conf", []byte("mine"), 0) }},
		{"is not the one", func(dir string) error { return os.Remove(dir + "/conf/site.conf") }},
		{"another added", func(dir string) error { return os.WriteFile(dir+"/added", nil, 0o600) }},
		{"hard links", func(dir string) error { return os.Link(dir+"/conf/site.conf", dir+"/twin") }},
		{"no regular file", func(dir string) error { return syscall.Mkfifo(dir+"/added", 0o600) }},
		{"symlink", linked("conf/site.conf")}, {"symlink", linked("conf")}, {"symlink", linked(".")},
	} {
		r := registered(t, before)
		if err := c.spoil(r.Directory); err != nil {
			t.Fatal(err)
		}
		err := r.Apply(Edit{before, after}, false)
		text, _ := os.ReadFile(r.Directory + "/compose.yaml")
		if err == nil || !strings.Contains(err.Error(), c.says) || string(text) != "old" {
			t.Errorf("want %q, got %v; compose.yaml has %q", c.says, err, text)
		}
	}
}

func TestEditVariables(t *testing.T) {
	for _, c := range []struct{ file, before, after, want string }{
		{"A=1\nB=2", "A=1\n", "A=1\nC=3\n", "A=1\nB=2\nC=3\n"},
		{"export A=1\r\nB=2\r\n", "A=1\n", "A='x y'\n", "export A='x y'\r\nB=2\r\n"},
		{"A=1\nB=2\n", "A=1\nB=2\n", "B=2\n", "B=2\n"},
		{"A='p$w'\n", `A="p$$w"`, "A=new", "A=new\n"},
		{"K=\"x\nA=0\"\nA=1\n", "A=1\n", "A=2\n", "K=\"x\nA=0\"\nA=2\n"},
		{"A=\nB=9\n", "A=\nB=2\n", "A=1\nB=2\n", "A=1\nB=9\n"},
		{"A=3\n", "A=1\n", "A=2\n", ""},
		{"B=1\n", "A=1\n", "A=2\n", ""}, // it came from the shell
		{"A=3\n", "", "A=2\n", ""},
	} {
		if got, err := editVariables(c.file, c.before, c.after); got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%q: got %q, %v", c, got, err)
		}
	}
}
