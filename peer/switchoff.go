package peer

import (
	"context"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/peer/power/switchoff"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// newSwitchOff makes what lets machines be switched off on purpose.
func newSwitchOff(p *Peer) (switchoff.Site, error) {
	client, err := clientFor(p.api, "switch-off")
	return switchoff.Site{
		Registry: p.registry, Peers: p.roster.Info, API: client, NeedsLease: p.holder.Applies,
		Stopping: p.shutdown.Begun, Do: p.remote.Do,
	}, err
}

// leadReturns takes back the machines that were switched off.
func leadReturns(ctx context.Context, p *Peer) error {
	if !awaitAPI(ctx, p.api) {
		return nil
	}
	site, err := newSwitchOff(p)
	if err != nil {
		return err
	}
	members, cancel := p.members.Subscribe()
	defer cancel()
	return raftstore.OnChange(ctx, p.store, []string{cluster.PeersPrefix}, func(ctx context.Context, records <-chan struct{}) error {
		return site.Lead(ctx, records, members)
	})
}
