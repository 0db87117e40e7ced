package peer

import (
	"context"

	"github.com/rundigitalplatform/rookery/control/controller"
	"github.com/rundigitalplatform/rookery/peer/power/blackout"
)

// newBlackout makes what tells the start of the whole site from the failure of one machine.
func newBlackout(p *Peer) *blackout.Tracker {
	return blackout.New(blackout.Config{
		Self: p.id.Name(), Boot: p.boot, Store: p.store, Raft: p.store.Status, Peers: p.registry.Peers,
		Alive: p.live.Pods().Alive, Changed: p.members.Changed, Log: p.log.With("component", "cluster"),
	})
}

// startOrder has pods wait for their dependencies after a reboot.
func startOrder(p *Peer) controller.StartOrder {
	return controller.StartOrder{
		Self: p.id.Name(), Client: p.volumes.Client, Pods: p.api.Informers().Core().V1().Pods().Lister(), Members: p.roster,
		Log: p.log.With("component", "node"),
	}
}

// watchQuorum notes outages of the site.
func watchQuorum(ctx context.Context, p *Peer) error {
	gossip := p.live.Subscribe()
	defer p.live.Unsubscribe(gossip)
	return p.blackout.Watch(ctx, gossip)
}

// reportReturn ends the wait for this peer after an outage.
func reportReturn(ctx context.Context, p *Peer) error {
	return p.blackout.Return(ctx, blackout.Progress{Reported: p.agent.Reported, Resumed: p.volumes.Copier.Resumed})
}
