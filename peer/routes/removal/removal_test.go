package removal

import (
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

func TestTheBestCopyDecides(t *testing.T) {
	at := func(seconds int64) *time.Time { return new(time.Unix(seconds, 0)) }
	copies := []inventory.Copy{ // each is better than all before it
		{Peer: "a"}, {Peer: "b", Unknown: "timeout"}, {Peer: "c", At: at(9), Outdated: true}, {Peer: "d", At: at(1)},
		{Peer: "e", At: at(2)},
	}
	for i, want := range []Fate{NoCopy, Unknown, Outdated, FailsOver, FailsOver} {
		fate, decisive := fateOf(inventory.Volume{Kind: volume.KindReplicated, Copies: copies[:i+1]})
		if fate != want || (decisive == nil) != (want == NoCopy) || decisive != nil && decisive.Peer != copies[i].Peer {
			t.Errorf("with %d copies: fate %d by %+v, want %d", i+1, fate, decisive, want)
		}
	}
}
