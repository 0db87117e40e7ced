package alias

import (
	"cmp"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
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

func TestNames(t *testing.T) {
	gone := `{"metadata": {"labels": {"` + KindLabel + `": "file"}, "annotations": {"` + SourceAnnotation + `": "app.db"}}}`
	s := NewSet(WithDeleted(wiki(), "old/app-db-0123456789", gone))
	for key, want := range map[string]string{
		"my-wiki/data-a324e8560d": "my-wiki/./data", "old/app-db-0123456789": "old/./app.db",
		"my-wiki/srv-tom-s-0123456789": `'my-wiki//srv/Tom'\''s $HOME'`, "my-wiki/cache-data-0123456789": "my-wiki/cache:/data",

		"other/data-a324e8560d": "", "my-wiki/my-db": "",
		"my-wiki/evil-0123456789": "", "my-wiki/escape-0123456789": "", "my-wiki/twin-0123456789": "",
	} {
		if want = cmp.Or(want, key); s.Name(key) != want || s.In("", key) != want {
			t.Errorf("%s is shown as %s and %s, want %s", key, s.Name(key), s.In("", key), want)
		}
	}
	got := s.AllIn("my-wiki", []string{"data-a324e8560d", "my-wiki/my-db", "old/app-db-0123456789"})
	if strings.Join(got, " ") != "./data my-db old/./app.db" {
		t.Errorf("in their project they are %q", got)
	}
}

func TestQuotedLeavesOtherTextAlone(t *testing.T) {
	const others = `: open data-a324e8560d/x, "app-db-0123456789", "data-a324e8560d-monday"`
	if got := NewSet(wiki()).Quoted("my-wiki", `volume "data-a324e8560d"`+others); got != `volume "./data"`+others {
		t.Error(got)
	}
}

func TestVolumeHasTheAliasOfItsClaim(t *testing.T) {
	pv := &v1.PersistentVolume{Spec: v1.PersistentVolumeSpec{ClaimRef: &v1.ObjectReference{Namespace: "my-wiki", Name: "data-a324e8560d"}}}
	if NewSet(wiki()).Annotate(pv); ClaimOf(pv, "") != "my-wiki/./data" || ClaimOf(pv, "my-wiki") != "./data" {
		t.Errorf("its claim is %s, and %s in its project", ClaimOf(pv, ""), ClaimOf(pv, "my-wiki"))
	}
	if Set(nil).Annotate(pv); ClaimOf(pv, "") != "my-wiki/data-a324e8560d" {
		t.Errorf("without an alias its claim is %s", ClaimOf(pv, ""))
	}
}
