package projectdir

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/volume/exposed"
)

const shop = `kind: ConfigMap
metadata: {name: compose-project, namespace: shop}
data: {project: shop, directory: /etc/cron.d, peer: h2}
---
kind: ConfigMap
metadata: {name: compose-site, namespace: shop}
data:
  site.json: '{"folders": {"mode": "MODE", "peer": "h2", "directory": "/srv/shop", "sources": {"data": {"top": "data", "path": "/srv/shop/data"}}}}'
---
kind: PersistentVolumeClaim
metadata:
  name: data
  namespace: shop
  annotations: {compose.rookery.io/source: data, rookery.io/folder: '{"path": "/root/.ssh"}'}
---
kind: PersistentVolumeClaim
metadata:
  name: forged
  namespace: shop
  annotations: {compose.rookery.io/source: /root/.ssh, rookery.io/folder: '{"path": "/root/.ssh"}'}
---
kind: Secret
metadata: {name: db-key-0123456789, namespace: shop}
data: {content: c2VjcmV0}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop}
spec:
  template:
    spec:
      volumes:
      - {name: data, persistentVolumeClaim: {claimName: data}}
      - {name: key, secret: {secretName: db-key-0123456789, items: [{key: content, path: content, mode: 0640}]}}
`

func projectOf(t *testing.T, mode string, files ...compose.File) Project {
	t.Helper()
	all := Objects{}
	for text := range strings.SplitSeq(strings.ReplaceAll(shop, "MODE", mode), "---\n") {
		if !strings.HasPrefix(text, "apiVersion") {
			text = "apiVersion: v1\n" + text
		}
		obj, _, err := scheme.Codecs.UniversalDeserializer().Decode([]byte(text), nil, nil)
		must(t, err)
		all.Add(obj)
	}
	stored := &v1.Secret{Data: map[string][]byte{compose.FilesKey: compose.Files{Files: files}.JSON()}}
	stored.Name, stored.Namespace = compose.FilesName, "shop"
	all.Add(stored)
	return all.Projects()[0]
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestPathsComeFromWhatOnlyAnAdministratorCanWrite(t *testing.T) {
	p := projectOf(t, "live")
	if !p.Vouched || p.Directory != "/srv/shop" || len(p.Folders) != 1 || p.Folders[0].Path != "/srv/shop/data" || !p.Folders[0].InUse {
		t.Errorf("with live folders: %+v", p)
	}
	if p := projectOf(t, "copy"); p.Vouched || len(p.Folders) > 0 {
		t.Errorf("without: %+v", p)
	}
	if p := projectOf(t, "live", compose.File{Name: "../../etc/cron.d/x"}); len(p.Files) > 0 || len(p.Lacks) != 1 {
		t.Errorf("with a file outside: %+v", p)
	}
}

func TestFilesThatAreNotStoredAreNamed(t *testing.T) {
	p := projectOf(t, "live", compose.File{Name: "lib/base.yaml"}, compose.File{Name: "compose.yaml", Text: `{
  include: [../other.yaml, {path: [lib/gone.yaml]}],
  services: {a: {extends: {file: lib/base.yaml}, env_file: [../shared.env, {path: optional.env, required: false}]}, b: {extends: a}}}`})
	var got []string
	for _, lack := range p.Lacks {
		name, _, _ := strings.Cut(lack, ":")
		got = append(got, name)
	}
	if want := "../other.yaml ../shared.env lib/gone.yaml"; strings.Join(got, " ") != want {
		t.Errorf("it lacks %q, want %s", p.Lacks, want)
	}
}

func TestTheDirectoryIsTheSameProjectAgain(t *testing.T) {
	env := func(text string) []File { return []File{{Name: ".env", Content: []byte(text)}} }
	for want, p := range map[string]Project{
		"A=1\n":                               {Name: "app", Files: env("A=1\n"), composeFiles: []string{"compose.yaml", "compose.override.yaml"}},
		"COMPOSE_PROJECT_NAME='third'\nA=1\n": {Name: "third", Files: env("A=1\n")},
		"COMPOSE_PROJECT_NAME=third\n":        {Name: "third", Files: env("COMPOSE_PROJECT_NAME=third\n")},
		"COMPOSE_PROFILES='x,y'\nCOMPOSE_FILE='a.yaml:b.yaml'\n": {
			Name: "app", Files: []File{{Name: "a.yaml"}}, composeFiles: []string{"a.yaml", "b.yaml"}, profiles: []string{"x", "y"},
		},
	} {
		if files := p.FilesFor("/srv/app"); string(files[len(files)-1].Content) != want {
			t.Errorf(".env is %q, want %q", files[len(files)-1].Content, want)
		}
	}
}

func TestFilesHaveTheirModesAndSecretsComeBack(t *testing.T) {
	p := projectOf(t, "live", compose.File{Name: "compose.yaml", Text: `{services: {web: {env_file: [{path: ./web.txt}]}},
  secrets: {db_key: {file: ./keys/db}, unused: {file: old}}}`},
		compose.File{Name: ".env"}, compose.File{Name: "web.txt"}, compose.File{Name: "nginx.conf"}, compose.File{Name: "run", Executable: true})
	got := ""
	for _, f := range p.Files {
		got += fmt.Sprintf("%s %o, ", f.Name, f.Mode)
	}
	const want = "compose.yaml 600, .env 600, web.txt 600, nginx.conf 644, run 755, keys/db 640, "
	if got != want || string(p.Files[5].Content) != "secret" || len(p.Lacks) != 1 || !strings.HasPrefix(p.Lacks[0], "old:") {
		t.Errorf("it has %s and lacks %q", got, p.Lacks)
	}
}

func TestWriteReplacesNothing(t *testing.T) {
	d := Directory{Path: filepath.Join(t.TempDir(), "srv", "shop")}
	files := []File{{Name: "a", Content: []byte("a"), Mode: 0o600}, {Name: "conf/b", Content: []byte("b"), Mode: 0o644}}
	must(t, d.Write(files))
	must(t, os.WriteFile(filepath.Join(d.Path, "a"), []byte("mine"), 0))
	must(t, os.WriteFile(filepath.Join(d.Path, ".rookery-partial"), []byte("cut o"), 0o600))
	files = append(files, File{Name: "c", Content: []byte("c"), Mode: 0o644}, File{Name: "link", Link: "conf/b"})
	var said strings.Builder
	differing, err := d.Announce(&said, files)
	must(t, err)
	must(t, d.Write(files))
	got := ""
	for _, f := range files {
		text, err := os.ReadFile(filepath.Join(d.Path, f.Name))
		must(t, err)
		got += string(text) + " "
	}
	entries, err := os.ReadDir(d.Path)
	if must(t, err); got != "mine b c b " || differing != 1 || len(entries) != 4 {
		t.Errorf("the files are %q in %v, after:\n%s", got, entries, &said)
	}
}

func TestWriteFollowsNoLinkOutOfItsPlace(t *testing.T) {
	dataDir, mounted, outside := t.TempDir(), t.TempDir(), t.TempDir()
	must(t, exposed.Note(dataDir, mounted))
	for _, name := range []string{"shop", "conf"} {
		must(t, os.Symlink(outside, filepath.Join(mounted, name)))
	}
	must(t, os.Symlink(filepath.Join(outside, "x"), filepath.Join(mounted, "x")))
	for dir, name := range map[string]string{mounted + "/shop": "x", mounted: "conf/x", mounted + "/.": "x"} {
		err := Directory{Path: dir, DataDir: dataDir}.Write([]File{{Name: name, Mode: 0o600}})
		if entries, unread := os.ReadDir(outside); len(entries) > 0 || unread != nil {
			t.Fatalf("%s in %s has led to %v (%v, %v)", name, dir, entries, err, unread)
		}
	}
}
