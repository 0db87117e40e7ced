package apply

import (
	"fmt"
	"testing"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
)

func TestAPulledImageIsPinnedWithItsArchitectures(t *testing.T) {
	manifest := facts.Image{ID: "id", Digest: "manifest", Architectures: []string{"arm64"}}
	for want, have := range map[string][]facts.Image{
		"db@index[amd64 arm64]": {manifest, {ID: "id", Digest: "index", Architectures: []string{"amd64", "arm64"}}},
		"db@manifest[arm64]":    {manifest},
		"[]":                    {{ID: "id", Digest: "id", Loaded: true}},
	} {
		var peers []facts.Peer
		for _, image := range have {
			peers = append(peers, facts.Peer{Architecture: "arm64", Images: map[string]facts.Image{"db": image}})
		}
		if got, _ := declaredIn([]string{"db"}, peers); fmt.Sprint(got.Reference, got.Architectures) != want {
			t.Errorf("got %+v, want %s", got, want)
		}
	}
}

func TestAPrivateImageDeclaresNothingWithoutItsLogin(t *testing.T) {
	having := func(private, unlocked bool) facts.Peer {
		return facts.Peer{Images: map[string]facts.Image{"db": {Volumes: []string{"/data"}, Private: private, Unlocked: unlocked}}}
	}
	for _, c := range []struct {
		peer facts.Peer
		want string // found, complete
	}{
		{having(false, false), "true true"},
		{having(true, true), "true true"},
		{having(true, false), "false true"},
		{facts.Peer{}, "false true"},
		{facts.Peer{Away: "it is dead"}, "false false"},
	} {
		declared, complete := declaredIn([]string{"db"}, []facts.Peer{c.peer})
		if got := fmt.Sprint(declared != nil, complete); got != c.want {
			t.Errorf("%+v: got %s, want %s", c.peer, got, c.want)
		}
	}
}
