package peer

import (
	"context"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// meetingTime is how long gossip may take to find the running peers after a start.
const meetingTime = 5 * time.Second

// refuseOldPeers fails if this start upgrades the peer from a release before [cluster.OldestVersion], and such a release
// still runs on another peer. Later starts never fail for that: one forgotten machine must not keep a site down.
func refuseOldPeers(ctx context.Context, p *Peer) error {
	records, err := p.registry.Peers()
	if err != nil {
		return err
	}
	wasOld := slices.ContainsFunc(records, func(r cluster.Peer) bool {
		return r.Name == p.id.Name() && cluster.CheckVersion(r.Name, r.Version) != nil
	})
	if !wasOld || len(records) == 1 || !backoff.Sleep(ctx, meetingTime) {
		return nil
	}
	for _, m := range p.members.Snapshot() {
		if err := cluster.CheckVersion(m.Name, m.Version); err != nil && !m.Self && m.State.Up() {
			return err
		}
	}
	return nil
}
