package apply

import (
	"fmt"
	"testing"

	"github.com/rundigitalplatform/rookery/compose/facts"
)

func TestAPrivateImageDeclaresNothingWithoutItsLogin(t *testing.T) {
	having := func(private, unlocked bool) facts.Peer {
		return facts.Peer{Images: map[string]facts.Image{"db": {Volumes: []string{"/data"}, Private: private, Unlocked: unlocked}}}
	}
	for _, c := range []struct {
		peer facts.Peer
		want string
	}{
		{having(false, false), "&{[/data] []} true"},
		{having(true, true), "&{[/data] []} true"},
		{having(true, false), "<nil> true"},
		{facts.Peer{}, "<nil> true"},
		{facts.Peer{Away: "it is dead"}, "<nil> false"},
	} {
		if got := fmt.Sprint(declaredIn([]facts.Peer{c.peer})); got != c.want {
			t.Errorf("%+v: got %s, want %s", c.peer, got, c.want)
		}
	}
}
