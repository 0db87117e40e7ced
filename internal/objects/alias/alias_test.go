package alias

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func claimOf(name, kind, source string, services ...string) Claim {
	c := Of(&metav1.ObjectMeta{Namespace: "my-wiki", Name: name,
		Labels: map[string]string{KindLabel: kind}, Annotations: map[string]string{SourceAnnotation: source}})
	c.Services = services
	return c
}

func wiki() []Claim {
	all := []Claim{
		claimOf("data-a324e8560d", Directory, "data", "app"),
		claimOf("data-big-0123456789", Directory, "data/big", "app"),
		claimOf("before", Directory, "data"),
		claimOf("media-0123456789", Directory, "../media"),
		claimOf("srv-tom-s-0123456789", Directory, "/srv/Tom's $HOME"),
		claimOf("my-db", Named, "my_wiki_my_db", "postgres"),
		claimOf("cache-data-0123456789", Anonymous, "cache:/data", "cache"),
		claimOf("evil-0123456789", Directory, "x` `reboot"),
		claimOf("escape-0123456789", Directory, "\x1b[2J"),
		claimOf("twin-0123456789", Named, "my-db"),
	}
	all[0].Folder = "/home/wiki/data"
	return all
}

func TestResolve(t *testing.T) {
	for ref, want := range map[string]string{
		"data-a324e8560d": "data-a324e8560d:", "./data": "data-a324e8560d:", "data": "data-a324e8560d:",
		"./data/": "data-a324e8560d:", "./data/a/b.txt": "data-a324e8560d:a/b.txt", "/home/wiki/data/a": "data-a324e8560d:a",
		"./data/big/x": "data-big-0123456789:x", "../media/a": "media-0123456789:a", "before/a": "before:a",
		"my_db": "my-db:", "my_wiki_my_db": "my-db:", "postgres": "my-db:", "my-db": "my-db:", "my_db/PG": "my-db:PG",
		"cache:/data": "cache-data-0123456789:", "app": "data-a324e8560d: data-big-0123456789:",
		"./database": "", "./data/../..": "", "./my-db": "", "/data": "", "postgres/x": "", ".": "", "": "",
	} {
		var got []string
		for _, m := range Resolve(wiki(), ref) {
			got = append(got, m.Name+":"+m.Path)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q is %v, want %s", ref, got, want)
		}
	}
	whole := []Claim{claimOf("directory-0123456789", Directory, ".")}
	if len(Resolve(whole, "./a")) != 1 || len(Resolve(whole, "typo"))+len(Resolve(whole, "../a")) != 0 {
		t.Error("the project's own directory has its paths, and no names")
	}
}

func TestText(t *testing.T) {
	gone := `{"metadata": {"labels": {"` + KindLabel + `": "file"}, "annotations": {"` + SourceAnnotation + `": "app.db"}}}`
	s := NewSet(WithDeleted(wiki(), "old/app-db-0123456789", gone))
	for text, want := range map[string]string{
		"claim my-wiki/data-a324e8560d.":                     "claim my-wiki/./data.",
		"Claim data-a324e8560d, and old/app-db-0123456789:":  "Claim ./data, and old/./app.db:",
		"`rookery volumes move my-wiki/data-a324e8560d h2`":  "`rookery volumes move my-wiki/./data h2`",
		"`rookery volumes x my-wiki/srv-tom-s-0123456789 -`": "`rookery volumes x 'my-wiki//srv/Tom'\\''s $HOME' -`",
		"my-wiki/cache-data-0123456789":                      "my-wiki/cache:/data",

		"`rookery -n my-wiki describe pvc data-a324e8560d`, or delete pvc data-a324e8560d": "",
		"snapshot/data-a324e8560d-20261227-093012 other/data-a324e8560d my-wiki/my-db":     "",
		"my-wiki/evil-0123456789 my-wiki/escape-0123456789 my-wiki/twin-0123456789":        "",
	} {
		if want == "" {
			want = text
		}
		if got := s.Text(text); got != want {
			t.Errorf("%s\n have %s\n want %s", text, got, want)
		}
	}
}
