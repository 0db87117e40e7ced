package status

import (
	"slices"
	"testing"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
)

func TestPeersThatAreOffRaiseNoAlert(t *testing.T) {
	s := adminapi.Status{Quorum: true, Peers: []adminapi.PeerInfo{
		{Name: "h1", State: adminapi.Alive, Role: adminapi.Leader},
		{Name: "h2", State: adminapi.Alive, Role: adminapi.Replica, Off: true},
		{Name: "h3", State: adminapi.Dead, Role: adminapi.Replica, Off: true},
	}}
	found := append(Facts{Status: s}.peers(),
		adminwire.Problem{ID: "deployment/shop/web/survival", LostWith: "h1"},
		adminwire.Problem{ID: "volume/shop/alone", LostWith: "h1"},
		adminwire.Problem{ID: "volume/shop/waits", LostWith: "h1", Failover: true, Severity: adminwire.Critical})
	var got []string
	for _, p := range WhileOff(found, s.Peers) {
		got = append(got, p.ID+" "+p.Severity)
	}
	want := []string{"peer/h2/off remark", "peer/h3/off remark", "volume/shop/alone remark", "volume/shop/waits critical"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := Survival(s, nil).Summary; got != "While 2 machines are off, only h1 runs pods: nothing would survive its loss." {
		t.Error(got)
	}
}
