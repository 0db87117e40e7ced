package fleet

import (
	"slices"
	"strings"
	"testing"
)

func TestUpgradeOrder(t *testing.T) {
	peers := []Peer{
		{Name: "a", Version: "0.2.0+5.abc", Self: true, Votes: true}, {Name: "b", Version: "0.1.0", Votes: true, Leader: true},
		{Name: "c", Version: "69fc9ea", Votes: true}, {Name: "d", Version: "0.2.0+5.abc"},
	}
	for _, c := range []struct {
		names   []string
		version string
		want    []string
		fails   string
	}{
		{nil, "0.2.0+5.abc", []string{"c", "b"}, ""},
		{[]string{"b", "d"}, "0.2.0+5.abc", []string{"b"}, ""},
		{[]string{"x"}, "0.2.0+5.abc", nil, `no peer "x"`},
		{nil, "0.2.0+6.def", nil, "restart it first"},
		{nil, "0.1.9", nil, "newer than this machine's"},
	} {
		got, err := upgradeOrder(peers, c.names, c.version)
		if !slices.Equal(got, c.want) || (err != nil) != (c.fails != "") || err != nil && !strings.Contains(err.Error(), c.fails) {
			t.Errorf("%s to %q: %q %v, want %q %q", c.version, c.names, got, err, c.want, c.fails)
		}
	}
}

func TestCanRestart(t *testing.T) {
	alive, dead := Peer{Alive: true, Votes: true}, Peer{State: "dead", Votes: true}
	for _, c := range []struct {
		name  string
		s     Status
		fails string
	}{
		{"three live", Status{Quorum: true, Peers: []Peer{alive, alive, alive}}, ""},
		{"one of three is dead", Status{Quorum: true, Peers: []Peer{alive, alive, dead}}, "no quorum"},
		{"one of five is dead", Status{Quorum: true, Peers: []Peer{alive, alive, alive, alive, dead}}, ""},
		{"one votes", Status{Quorum: true, Peers: []Peer{alive, {Alive: true}}}, ""},
		{"an island", Status{Peers: []Peer{alive, dead, dead}}, "no quorum"},
		{"it is dead itself", Status{Quorum: true, Peers: []Peer{dead, alive, alive}}, "it is dead"},
	} {
		for i := range c.s.Peers {
			c.s.Peers[i].Name = string(rune('a' + i))
		}
		if err := canRestart(c.s, "a"); (err != nil) != (c.fails != "") || err != nil && !strings.Contains(err.Error(), c.fails) {
			t.Errorf("%s: %v, want %q", c.name, err, c.fails)
		}
	}
}
