package status

import (
	"testing"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
)

func TestARestartAsksForNoFailover(t *testing.T) {
	var found []adminwire.Problem
	for _, peer := range []string{"restarting", "dead"} {
		found = append(found, adminwire.Problem{LostWith: peer, Severity: adminwire.Critical, Cure: adminwire.Cure{Action: adminwire.CurePromote}})
	}
	Objects{}.WhileRestarting(found, []adminapi.PeerInfo{{Name: "restarting", Restarting: true}, {Name: "dead"}})
	if found[0].Severity != adminwire.Warning || found[0].Cure.Action != "" || found[1].Cure.Action != adminwire.CurePromote {
		t.Errorf("got %+v", found)
	}
}
