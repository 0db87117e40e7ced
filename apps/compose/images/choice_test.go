package images

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
)

const hubName = "docker.io/library/web:latest"

// answers reads "h1=2 h2=- h3=away": the version of web:latest on each peer. A higher one is newer.
func answers(text string) (all []facts.Peer) {
	for field := range strings.FieldsSeq(text) {
		name, version, _ := strings.Cut(field, "=")
		p := facts.Peer{Name: name, Architecture: "amd64", Images: map[string]facts.Image{}}
		switch version {
		case "-":
		case "away":
			p = facts.Peer{Name: name, Away: "it is dead"}
		case "hangs":
			p.Unknown = map[string]string{hubName: "podman does not answer"}
		default:
			p.Images[hubName] = pulledImage(version)
		}
		all = append(all, p)
	}
	return all
}

func pulledImage(version string) facts.Image {
	return facts.Image{
		ID: "id" + version, Digest: "index" + version, Architecture: "amd64", Architectures: []string{"amd64", "arm64"},
		Created: time.Unix(int64(version[0]), 0),
	}
}

func TestChoiceStandsUntilATagMoves(t *testing.T) {
	for name, steps := range map[string][]string{ // each is an `up`: what the peers have, and what is chosen
		"the newest at first":           {"h1=1 h2=3 h3=2 → 3"},
		"its only peer is away":         {"h1=1 h2=2 → 2", "h1=1 h2=away → 2", "h1=1 h2=2 → 2"},
		"its only peer's Podman hangs":  {"h1=1 h2=2 → 2", "h1=1 h2=hangs → 2", "h1=1 h2=2 → 2"},
		"its only peer was removed":     {"h1=1 h2=2 → 2", "h1=1 → 2", "h1=1 → 2"},
		"a peer returns with an old":    {"h1=1 h2=1 → 1", "h1=2 h2=away → 2", "h1=2 h2=1 → 2"},
		"an unknown peer has another":   {"h1=2 h2=away → 2", "h1=2 h2=1 → 2", "h1=2 h2=1 h3=3 → 2"},
		"an old one spreads":            {"h1=2 h2=1 h3=- → 2", "h1=2 h2=1 h3=1 → 2"},
		"a pull on another peer":        {"h1=1 h2=- → 1", "h1=1 h2=2 → 2", "h1=1 h2=2 → 2"},
		"an older one is loaded on all": {"h1=2 h2=1 → 2", "h1=1 h2=1 → 1"},
		"the tag moves back on one":     {"h1=2 h2=2 → 2", "h1=1 h2=2 → 1", "h1=1 h2=2 → 1"},
	} {
		w, choice := wanted{names: []string{"localhost/web:latest", hubName}}, Choice{}
		for i, step := range steps {
			have, want, _ := strings.Cut(step, " → ")
			if choice, _ = w.choose(answers(have), choice); choice.Reference != hubName+"@index"+want {
				t.Errorf("%s: step %d chose %s, want %s", name, i, choice.Reference, want)
			}
		}
	}
}

func TestArchitectures(t *testing.T) {
	loaded := func(id, architecture string) facts.Image {
		return facts.Image{ID: id, Digest: id, Architecture: architecture, Architectures: []string{architecture}}
	}
	onARM := pulledImage("1")
	onARM.ID, onARM.Architecture = "other", "arm64"
	for name, c := range map[string]struct {
		amd64, arm64  facts.Image
		platform      string
		reference     string
		architectures []string
	}{
		"of one index":        {pulledImage("1"), onARM, "", hubName + "@index1", []string{"amd64", "arm64"}},
		"one loaded on both":  {loaded("a", "amd64"), loaded("a", "amd64"), "", hubName + "@a", []string{"amd64"}},
		"one loaded for each": {loaded("a", "amd64"), loaded("b", "arm64"), "", hubName, []string{"amd64", "arm64"}},
		"a platform":          {loaded("a", "amd64"), loaded("b", "arm64"), "arm64", hubName + "@b", []string{"arm64"}},
		"emulated":            {loaded("a", "386"), loaded("a", "386"), "", hubName + "@a", nil},
	} {
		peers := []facts.Peer{
			{Name: "nuc", Architecture: "amd64", Images: map[string]facts.Image{hubName: c.amd64}},
			{Name: "pi", Architecture: "arm64", Images: map[string]facts.Image{hubName: c.arm64}},
		}
		w := wanted{names: []string{hubName}, architecture: c.platform}
		choice, _ := w.choose(peers, Choice{})
		if choice.Reference != c.reference || !slices.Equal(choice.Architectures, c.architectures) {
			t.Errorf("%s: %s on %v", name, choice.Reference, choice.Architectures)
		}
		for away := range peers {
			some := slices.Clone(peers)
			some[away] = facts.Peer{Name: peers[away].Name, Away: "it is dead"}
			if again, _ := w.choose(some, choice); !reflect.DeepEqual(again, choice) {
				t.Errorf("%s: without %s it is %+v, and was %+v", name, peers[away].Name, again, choice)
			}
		}
	}
}

func TestNamesMeanWhatTheyMeanInDocker(t *testing.T) {
	digest := "@sha256:" + strings.Repeat("a", 64)
	for text, want := range map[string]string{
		"nginx":                  "localhost/nginx:latest docker.io/library/nginx:latest",
		"team/app:1":             "localhost/team/app:1 docker.io/team/app:1",
		"docker.io/nginx:1":      "docker.io/library/nginx:1",
		"index.docker.io/a/b":    "docker.io/a/b:latest",
		"localhost/app":          "localhost/app:latest",
		"localhost:5000/app":     "localhost:5000/app:latest",
		"ghcr.io/team/app:1":     "ghcr.io/team/app:1",
		"nginx:1" + digest:       "docker.io/library/nginx:1" + digest,
		"reg.test:5/a" + digest:  "reg.test:5/a" + digest,
		"Not a name, not at all": "",
	} {
		if names, _ := qualify(text); strings.Join(names, " ") != want {
			t.Errorf("%s is %q, want %q", text, names, want)
		}
	}
}
