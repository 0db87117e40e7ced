package peer

import (
	"context"
	"slices"

	"github.com/rundigitalplatform/rookery/admin/backup/schedule"
	"github.com/rundigitalplatform/rookery/peer/routes/caller"
	"github.com/rundigitalplatform/rookery/peer/routes/storage"
	"github.com/rundigitalplatform/rookery/volume/operation/runner"
)

// operations are the site's stored operations, as this peer accepts and runs them.
type operations struct {
	runner.Runner
	routes *storage.Server
	alive  func(peer string) bool
}

func newOperations(ctx context.Context, p *Peer) operations {
	self, api := p.id.Name(), configFor(p.api, "operations")
	o := operations{
		Runner: runner.Runner{Store: p.locks, Log: p.log.With("component", "operations")},
		alive:  func(peer string) bool { return peer == self || slices.Contains(p.roster.Living(), peer) },
	}
	o.routes = storage.New(ctx, storage.Config{
		Self: self, Caller: caller.New(p.api), Volumes: p.volumes.Admin(), Files: p.volumes, Site: p.backupSite,
		Take: p.taker.Take, ClusterID: p.taker.ClusterID, Series: p.taker.Series, SecretsKeys: p.keys.Keys, Log: o.Log,
		Operations: o.Store, API: api, Stores: p.volumes.Copier, Alive: o.alive, Leader: p.store.Leader,
		Scrub: p.volumes.Copier.Scrub, Aliases: p.volumes.Survey.Aliases,
		Damaged: func() (map[string]string, error) { return schedule.Damaged(p.store) },
	})
	o.Kinds = o.routes.Kinds()
	return o
}

func (o operations) lead(ctx context.Context) error { return o.Lead(ctx, o.alive) }
