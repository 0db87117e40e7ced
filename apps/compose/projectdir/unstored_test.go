package projectdir

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/rundigitalplatform/rookery/api/compose"
)

func TestWhatIsNotStoredIsNamed(t *testing.T) {
	stored := compose.Files{Files: []compose.File{{Name: "compose.yaml"}, {Name: ".env", Text: "A=1\n"}, {Name: "conf/app.ini"}}}
	const ofEnv = "the comments and unused variables of .env"
	for _, c := range []struct{ files, env, live, want string }{
		{env: "export A='1'\n\n"},
		{env: "# why\nA=1", want: ofEnv},
		{env: "A=1 # why", want: ofEnv},
		{env: "A=1\nB=2", want: ofEnv},
		{files: "README.md conf/old.ini src/a src/b", want: "README.md, conf/old.ini, src/"},
		{files: "data/a", want: "data/"},
		{files: "data/a", live: "data"},
		{files: "data/a data/db/b", live: "/srv/shop/data/db", want: "data/a"},
		{files: "README.md", env: "# why", live: "."},
		{files: "README.md", live: "/srv"},
		{files: "README.md", live: "/srv/other", want: "README.md"},
		{files: "a\x1b[2J", want: `a\x1b[2J`},
	} {
		dir := fstest.MapFS{".env": {Data: []byte(c.env)}}
		for name := range strings.FieldsSeq("compose.yaml conf/app.ini " + c.files) {
			dir[name] = &fstest.MapFile{}
		}
		folders := compose.Folders{Mode: compose.LiveFolders, Sources: map[string]compose.Folder{}}
		if c.live != "" {
			folders.Sources[c.live] = compose.Folder{Top: c.live}
		}
		u, err := FindUnstored(dir, "/srv/shop", stored, folders)
		if got := (Project{storedFromDirectory: true, unstored: u.JSON()}).Omitted(); got != c.want || err != nil {
			t.Errorf("%+v: %q, %v", c, got, err)
		}
	}
}

func TestManyFilesThatAreNotStoredAreCounted(t *testing.T) {
	dir := fstest.MapFS{}
	for i := range maxNames + 7 {
		dir[fmt.Sprint(i)] = &fstest.MapFile{}
	}
	if u, err := FindUnstored(dir, "/srv/shop", compose.Files{}, compose.Folders{}); len(u.Names) != maxNames || u.More != 7 || err != nil {
		t.Errorf("%+v, %v", u, err)
	}
}

func TestAProjectOfAnEarlierVersionSaysWhatItMayOmit(t *testing.T) {
	if got := projectOf(t, "live", compose.File{Name: "compose.yaml"}).Omitted(); !strings.Contains(got, "any other file") {
		t.Errorf("it omits %q", got)
	}
}
