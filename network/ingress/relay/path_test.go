package relay

import (
	"math/rand/v2"
	"net/url"
	"path"
	"strings"
	"testing"
)

// However a path is written, Clean is what rules see, its spelling means the same, and so does the request that is written.
func TestPathsKeepTheirMeaning(t *testing.T) {
	clean := func(p string) string {
		if out := path.Clean(p); out == "/" || !strings.HasSuffix(p, "/") {
			return out
		}
		return path.Clean(p) + "/"
	}
	pieces := []string{"/", "/", "/", "%2F", "%2f", ".", "..", "%2e", "a", "%41", "%25", "|", "é", " ", "#", `\`, "%3F", ";"}
	random := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		raw := "/"
		for range random.IntN(9) {
			raw += pieces[random.IntN(len(pieces))]
		}
		u, err := url.ParseRequestURI(raw)
		if err != nil {
			t.Fatal(err)
		}
		p := ReadPath(u)
		spelled, err := url.PathUnescape(p.Raw(0, len(p.Clean)))
		if err != nil || p.Clean != clean(u.Path) || clean(spelled) != p.Clean || strings.Contains(spelled+"/", "/../") {
			t.Fatalf("%q is %q, spelled %q (%v); want %q", raw, p.Clean, spelled, err, clean(u.Path))
		}
		Spell(u)
		sent := u.RequestURI()
		if meant, err := url.PathUnescape(sent); err != nil || meant != u.Path || strings.ContainsAny(sent, ` #\?`) ||
			strings.Count(sent, "/") != strings.Count(raw, "/") {
			t.Fatalf("%q is sent as %q (%v)", raw, sent, err)
		}
	}
}
