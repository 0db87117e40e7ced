package main

import (
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/peer/admin"
)

// Each volume is the peers with a copy of it, the newest first.
func TestChooseCopies(t *testing.T) {
	for _, c := range []struct{ name, volumes, peer, want string }{
		{"the newest", "h3,h2", "", "h3"},
		{"one moment before the newest", "h3,h2 h2", "", "h2 h2"},
		{"nobody has all", "h3 h2", "", "h3 h2"},
		{"on a person's word", "h3,h2 h3,h2", "h2", "h2 h2"},
		{"that peer has none", "h3", "h2", "h2 has no copy"},
		{"there is none", "h3 ,", "", "from a backup"},
	} {
		costs := admin.Promotion{Peer: "h1", Waits: "waits"}
		for _, peers := range strings.Fields(c.volumes) {
			v := admin.PromotedVolume{}
			for _, peer := range strings.FieldsFunc(peers, func(r rune) bool { return r == ',' }) {
				v.Copies = append(v.Copies, admin.VolumeCopy{Peer: peer})
			}
			costs.Volumes = append(costs.Volumes, v)
		}
		chosen, err := chooseCopies(costs, c.peer)
		var got []string
		for _, one := range chosen {
			got = append(got, one.Peer)
		}
		if err == nil && strings.Join(got, " ") != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, %v", c.name, got, err)
		}
	}
	if _, err := chooseCopies(admin.Promotion{Peer: "h1"}, ""); err == nil {
		t.Error("a volume that does not wait is promoted")
	}
}
