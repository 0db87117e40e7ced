package status

import (
	"testing"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/internal/host/fitness"
)

func TestAPeerTellsItsOwnFaultFromALostQuorum(t *testing.T) {
	sick := adminapi.PeerInfo{Name: "a", State: adminapi.Alive, Fitness: fitness.Unfit}
	b, c := adminapi.PeerInfo{Name: "b", State: adminapi.Alive}, adminapi.PeerInfo{Name: "c", State: adminapi.Alive, Witness: true}
	for name, test := range map[string]struct {
		peers []adminapi.PeerInfo
		want  string
	}{
		"the others work":     {[]adminapi.PeerInfo{sick, b, c}, "b"},
		"another one is dead": {[]adminapi.PeerInfo{sick, b, {Name: "c"}}, ""},
		"two peers":           {[]adminapi.PeerInfo{sick, b}, ""},
		"it has no fault":     {[]adminapi.PeerInfo{{Name: "a", State: adminapi.Alive}, b, c}, ""},
	} {
		if got := LeftBehind(adminapi.Status{Peer: "a", Peers: test.peers}); got != test.want {
			t.Errorf("%s: %q, want %q", name, got, test.want)
		}
	}
}
