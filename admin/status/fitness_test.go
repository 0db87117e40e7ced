package status

import (
	"testing"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/internal/host/fitness"
)

func TestAPeerTellsItsOwnFaultFromALostQuorum(t *testing.T) {
	sick := admin.PeerInfo{Name: "a", State: admin.Alive, Fitness: fitness.Unfit}
	b, c := admin.PeerInfo{Name: "b", State: admin.Alive}, admin.PeerInfo{Name: "c", State: admin.Alive, Witness: true}
	for name, test := range map[string]struct {
		peers []admin.PeerInfo
		want  string
	}{
		"the others work":     {[]admin.PeerInfo{sick, b, c}, "b"},
		"another one is dead": {[]admin.PeerInfo{sick, b, {Name: "c"}}, ""},
		"two peers":           {[]admin.PeerInfo{sick, b}, ""},
		"it has no fault":     {[]admin.PeerInfo{{Name: "a", State: admin.Alive}, b, c}, ""},
	} {
		if got := LeftBehind(admin.Status{Peer: "a", Peers: test.peers}); got != test.want {
			t.Errorf("%s: %q, want %q", name, got, test.want)
		}
	}
}
