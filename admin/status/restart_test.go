package status

import (
	"testing"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
)

func TestARestartAsksForNoFailover(t *testing.T) {
	var found []admin.Problem
	for _, peer := range []string{"restarting", "dead"} {
		found = append(found, admin.Problem{LostWith: peer, Severity: admin.Critical, Cure: admin.Cure{Action: admin.CurePromote}})
	}
	WhileRestarting(found, []admin.PeerInfo{{Name: "restarting", Restarting: true}, {Name: "dead"}})
	if found[0].Severity != admin.Warning || found[0].Cure.Action != "" || found[1].Cure.Action != admin.CurePromote {
		t.Errorf("got %+v", found)
	}
}
