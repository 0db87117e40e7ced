package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
)

func TestNamespacedArgument(t *testing.T) {
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	text := `{apiVersion: v1, kind: Config, current-context: c, contexts: [{name: c, context: {cluster: c, namespace: shop}}],
  clusters: [{name: c, cluster: {server: "https://127.0.0.1:1"}}]}`
	if err := os.WriteFile(kubeconfig, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("KUBECONFIG", kubeconfig)
	for _, tt := range []struct{ flag, arg, want string }{
		{"", "data", "shop/data"},
		{"mail", "data", "mail/data"},
		{"", "mail/data", "mail/data"},
		{"mail", "mail/data", "mail/data"},
		{"shop", "mail/data", "is not in namespace shop"},
		{"", "a/b/data", "is not a claim"},
	} {
		c := &cobra.Command{}
		c.SetContext(t.Context())
		c.Flags().String("namespace", tt.flag, "")
		namespace, name, err := claimArgument(c, tt.arg)
		if got := namespace + "/" + name; err == nil && got != tt.want || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("-n %q %s: %s, %v; want %s", tt.flag, tt.arg, got, err, tt.want)
		}
	}
}

func TestAMergedFolderMeansTheOuterVolume(t *testing.T) {
	all := []folder.Entry{
		{Namespace: "player", Path: "/srv/lib/music", State: folder.Released}, {Namespace: "media", Path: "/srv/lib", State: folder.Attached},
	}
	if e, sub, err := folderAt(all, "/srv/lib/music/a", ""); e.Namespace != "media" || sub != "music/a" {
		t.Errorf("the path is %q in %v: %v", sub, e, err)
	}
	if e, _, err := folderAt(all, "/srv/lib/music/a", "player"); !errors.Is(err, errNoFolder) {
		t.Errorf("the former volume is found: %v, %v", e, err)
	}
	recorded := compose.Folders{Sources: map[string]compose.Folder{"../lib/music": {Borrowed: "media/lib", Path: "/srv/lib", Sub: "music"}, "data": {Top: "data"}}}
	for _, ref := range []string{"../lib/music/a", "/srv/lib/music/a"} {
		if m, _ := borrowedIn(recorded, []string{ref}); m.Key() != "media/lib" || m.Path != "music/a" {
			t.Errorf("%s is %+v", ref, m)
		}
	}
	if m, is := borrowedIn(recorded, []string{"./data"}); is {
		t.Errorf("the project's own folder is %+v", m)
	}
}

func TestFolderAt(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(os.Mkdir(dir+"/data", 0o700), os.Symlink("data", dir+"/link"), os.Symlink("/", dir+"/data/out")); err != nil {
		t.Fatal(err)
	}
	all := []folder.Entry{
		{Namespace: "linked", Path: dir + "/data"},
		{Namespace: "old", Path: "/app/data"}, {Namespace: "new", Path: "/app/data", State: folder.Attached},
		{Namespace: "old", Path: "/app/db"}, {Namespace: "new", Path: "/app/db"},
	}
	for _, tt := range []struct{ flag, path, want string }{
		{"", "/app/data", "new <nil>"},
		{"old", "/app/data", "old <nil>"},
		{"", "/app/db", "choose one with -n"},
		{"", "/app/data/a/photo", "new a/photo<nil>"},
		{"", dir + "/link/out/a", "linked out/a<nil>"},
		{"", "/app", "in no live folder"},
	} {
		if e, sub, err := folderAt(all, tt.path, tt.flag); !strings.Contains(fmt.Sprint(e.Namespace, " ", sub, err), tt.want) {
			t.Errorf("-n %q %s: %v, %v; want %s", tt.flag, tt.path, e, err, tt.want)
		}
	}
}

func TestResolver(t *testing.T) {
	serveVolumes(t) // for the context's namespace
	all := map[string][]alias.Claim{
		"shop": {{Namespace: "shop", Name: "db"}},
		"my-wiki": {
			{Namespace: "my-wiki", Name: "data-a324e8560d", Source: "./data", Folder: "/srv/wiki/data", Services: []string{"app"}},
			{Namespace: "my-wiki", Name: "db", Source: "my_wiki_db", Services: []string{"app", "mysql"}},
		},
	}
	list := func(_ context.Context, namespace string) ([]alias.Claim, error) { return all[namespace], nil }
	for _, tt := range []struct{ flag, arg, want string }{
		{"", "db", "shop/db  <nil>"},
		{"shop", "db/a/b", "shop/db a/b <nil>"},
		{"", "my_wiki_db", "my-wiki/db  <nil>"},
		{"", "my_wiki/mysql", "my-wiki/db  <nil>"},
		{"", "my-wiki/./data/", "my-wiki/data-a324e8560d  <nil>"},
		{"my-wiki", "./data/notes.txt", "my-wiki/data-a324e8560d notes.txt <nil>"},
		{"my-wiki", "/srv/wiki/data", "my-wiki/data-a324e8560d  <nil>"},
		{"my-wiki", "pvc/db", "my-wiki/db  <nil>"},
		{"", "/srv/wiki/data", "run this in the project's directory"}, // any tenant can state that path
		{"", "my-wiki/app", "Name one of them:\n  my-wiki/./data (app)\n  my-wiki/db (app, mysql)"},
		{"", "my-wiki/./dta", "It has:\n  my-wiki/./data (app)"},
	} {
		c := &cobra.Command{}
		c.SetContext(t.Context())
		c.Flags().String("namespace", tt.flag, "")
		if m, err := (resolver{c, list}).resolve(tt.arg); !strings.Contains(fmt.Sprintln(m.Key(), m.Path, err), tt.want) {
			t.Errorf("-n %q %s: %+v, %v; want %s", tt.flag, tt.arg, m, err, tt.want)
		}
	}
}
