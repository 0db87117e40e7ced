package status

import (
	"testing"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
)

func TestARestartAsksForNoFailover(t *testing.T) {
	var found []adminapi.Problem
	for _, peer := range []string{"restarting", "dead"} {
		found = append(found, adminapi.Problem{LostWith: peer, Severity: adminapi.Critical, Cure: adminapi.Cure{Action: adminapi.CurePromote}})
	}
	WhileRestarting(found, []adminapi.PeerInfo{{Name: "restarting", Restarting: true}, {Name: "dead"}})
	if found[0].Severity != adminapi.Warning || found[0].Cure.Action != "" || found[1].Cure.Action != adminapi.CurePromote {
		t.Errorf("got %+v", found)
	}
}
