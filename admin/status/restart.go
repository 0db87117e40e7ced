package status

import (
	"fmt"
	"slices"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
)

// WhileRestarting rewords the volumes that seem to wait for a peer whose daemon only restarts. Their pods still serve,
// and a failover would lose their writes.
func (o Objects) WhileRestarting(found []adminwire.Problem, peers []adminapi.PeerInfo) {
	for i, p := range found {
		restarts := func(peer adminapi.PeerInfo) bool { return peer.Restarting && peer.Name == p.LostWith }
		if p.Cure.Action == adminwire.CurePromote && slices.ContainsFunc(peers, restarts) {
			found[i].Severity, found[i].Cure, found[i].Cause = adminwire.Warning, adminwire.Cure{}, adminwire.PeerID(p.LostWith, adminwire.Away)
			found[i].What = fmt.Sprintf("the volume of claim %s waits for the daemon of %s, and is not copied meanwhile",
				o.aliases().Name(p.Object.Namespace+"/"+p.Object.Name), p.LostWith)
			found[i].Do = "start that daemon again, and nothing is lost"
		}
	}
}
