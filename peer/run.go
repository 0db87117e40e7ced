package peer

import (
	"context"
	"errors"
	"time"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/peer/roster"
)

// Run is the life of a peer. It calls ready once the API serves, with the time that took, and
// returns when ctx ends, or when something that it cannot do without fails. Containers live on.
// It may be called once.
//
// It stops in three steps: the pods and volumes are made safe and the ingress drains while everything else still runs;
// then the upper parts end, all at once; the fencing lease and the base parts end last.
func (p *Peer) Run(ctx context.Context, ready func(took time.Duration)) error {
	if err := p.members.CheckClone(ctx); err != nil {
		return err
	}
	groundCtx, endGround := context.WithCancel(context.WithoutCancel(ctx))
	defer endGround()
	lower := newGroup(groundCtx)
	// The base parts start first: all other parts speak through them.
	lower.start("peer port", p.port.Run)
	lower.start("gossip", p.members.Run)
	lower.start("kept connections", p.keepers.Run) // to peers that cannot dial this one
	lower.start("store", p.store.Run)
	lower.start("liveness", p.live.Run)
	lower.start("disk", func(ctx context.Context) error { return p.store.WatchDisk(ctx, p.members.SetFull) })
	lower.start("fitness", probed(p).Run)
	lower.start("gossip key", p.gossipKey.Follow)

	upperCtx, endUpper := context.WithCancel(context.WithoutCancel(ctx))
	defer endUpper()
	upper := newGroup(upperCtx)
	go func() {
		defer endUpper()
		select {
		case <-lower.ctx.Done(): // nothing works without the base parts
		case <-ctx.Done():
			if p.serving.Load() {
				p.monitor.Farewell(upper.ctx) // so that the others raise no alert
				p.shutdown.Stop(upper.ctx)    // needs the API, the agent and the copies
				p.stopIngress()
				p.store.Resign() // without HTTP, a leader cannot renew the leases of the others
			}
		}
	}()
	upper.Go(func() error { return p.runUpper(lower, upper, ready) })
	err := upper.Wait()
	if p.stopLease != nil {
		p.stopLease()
		extend := p.holder.Extend
		if p.shutdown.LeavesPods() {
			extend = p.holder.Restart
		}
		extend(lower.ctx, p.volumes.Copier.LeasableFor())
	}
	if p.serving.Load() && p.shutdown.PowersOff() {
		err = errors.Join(err, p.volumes.DetachPools())
	}
	// The API's last writes are done; only now may leadership, gossip and the port go.
	endGround()
	return errors.Join(err, lower.Wait())
}

// runUpper makes and starts all above the base parts. Parts between two waits start side by side.
func (p *Peer) runUpper(lower, g group, ready func(took time.Duration)) error {
	if !g.await(p.store.Started()) {
		return nil
	}
	if err := refuseOldPeers(g.ctx, p); err != nil {
		return err
	}
	if err := p.blackout.Start(); err != nil {
		return err
	}
	g.start("quorum", func(ctx context.Context) error { return watchQuorum(ctx, p) })

	// These need only the store, and this peer's record may have to wait for them.
	gossiped, cancel := p.members.Subscribe()
	defer cancel()
	g.start("announce", func(ctx context.Context) error { return p.registry.Announce(ctx, p.record, gossiped, p.log) })
	g.start("keys of Secrets", p.secretsKeys.Run)
	g.start("authorities", p.authorities.Run)
	g.start("administrator's certificate", p.authorities.RenewAdmin)
	g.start("leadership", func(ctx context.Context) error { return p.store.RunWhileLeader(ctx, p.lead) })

	// The record has this peer's share of the pod network. Each part needs those before it.
	self, err := roster.AwaitRecord(g.ctx, p.store, p.registry, p.id.Name(), p.log)
	if err != nil {
		return err
	}
	for _, compose := range []func(cluster.Peer) error{
		p.composeNetwork, p.composeRollouts, p.composeData, p.composeHistory, p.composeAgent,
	} {
		if err := compose(self); err != nil {
			return err
		}
	}

	// The lease of the daemon before is running out. It is renewed for as long as the upper parts take to end.
	p.stopLease = lower.startStoppable("leases", p.holder.Run)

	// Pods need their network, and the API's first clients are on this machine.
	g.start("packets", p.network.Run)
	if !g.await(p.network.Ready()) {
		return nil
	}
	if err := p.composeServices(); err != nil {
		return err
	}
	if p.announcer != nil {
		g.start("announcements", p.announcer.Run)
	}
	p.composeFront()
	p.operations = newOperations(g.ctx, p)
	p.settings = newSettings(p)
	if err := p.composeStatus(); err != nil {
		return err
	}

	// All is made: the API starts the informers that were asked for, and no request finds a part missing.
	g.start("api", p.api.Run)
	g.start("http", p.serve)
	g.start("kubelet port", p.kubelet.Run)
	g.start("Docker's socket", func(ctx context.Context) error { return p.docker.Run(ctx, p.cfg.DockerHost, p.id.Name()) })
	g.start("routes", p.routes.Run)
	g.start("network probes", p.prober.Run)
	g.start("services", func(ctx context.Context) error { return p.hosts.Run(ctx, p.balancer.Run) })
	g.start("policies", p.policies.Run)
	g.start("refusals", p.refusals.Run)
	g.start("dns", p.dns.Run)
	p.stopIngress = g.startStoppable("ingress", p.proxy.Run)
	g.start("folders", p.folders.Run)
	g.start("agent", p.agent.Run)
	g.start("volumes", p.volumes.Keeper.Run)
	g.start("copies of volumes", p.volumes.Copier.Run)
	g.start("pools", p.volumes.RunPools)
	g.start("snapshots", p.volumes.RunSnapshots)
	g.start("restore points of folders", p.volumes.RunRestorePoints)
	g.start("events of volumes", p.volumes.RunEvents)
	g.start("peers of volumes", p.volumes.RunPeers)
	g.start("mounts of volumes", p.volumes.Mounts.Run)
	g.start("bind mounts of folders", p.volumes.Binder.Run)
	g.start("rollouts", p.rollouts.Run)
	g.start("logind", p.shutdown.WatchLogind)
	g.start("usage", p.history.Usage.Run)
	g.start("crashes", p.history.Crashes.Run)
	g.start("CA of the LAN", p.certs.Follow)
	g.start("files of sources", p.sources.Tidy)
	if !awaitAPI(g.ctx, p.api) {
		return nil
	}
	p.serving.Store(true)
	g.start("return after an outage", func(ctx context.Context) error { return reportReturn(ctx, p) })
	p.live.Wake() // it may hold the site's address now
	g.start("operations", p.operations.Follow)

	// Problems are judged by the informers, which are complete only now.
	g.start("problems", p.monitor.Run)
	g.start("alerts", forSite(p, p.alerts.Run))
	g.start("settings of alerts", p.alertFeed.Run)
	if p.settings != nil {
		g.start("settings of the site", p.settings.Run)
	}
	ready(time.Since(p.started).Round(time.Millisecond))
	<-g.ctx.Done()
	return nil
}

// awaitAPI returns when the API is ready; false: ctx has ended before.
func awaitAPI(ctx context.Context, api *apiserver.Server) bool {
	for api.Ready() != nil {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(10 * time.Millisecond):
		}
	}
	return true
}
