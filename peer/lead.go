package peer

import (
	"context"
	"errors"
	"sync"

	"k8s.io/client-go/informers"
	"k8s.io/kubernetes/pkg/serviceaccount"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/liveness"
	"github.com/rundigitalplatform/rookery/cluster/voters"
	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/control/apiserver/authentication"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/control/controller"
	"github.com/rundigitalplatform/rookery/control/scheduler"
	"github.com/rundigitalplatform/rookery/network/ingress"
	"github.com/rundigitalplatform/rookery/network/ingress/gateway"
	"github.com/rundigitalplatform/rookery/node/fence"
	"github.com/rundigitalplatform/rookery/node/fence/lease"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// lead is a term of leadership: it returns when ctx, and with it the term, ends. New term, new objects: nothing here
// outlives the call.
func (p *Peer) lead(ctx context.Context) error {
	began := p.store.Status() // before the voters may change
	log := p.log.With("term", began.Term)
	grants, end := p.leases.BeginTerm(ctx)
	defer end()
	var work sync.WaitGroup
	keep := func(name string, run func(context.Context) error) { work.Go(func() { tend(ctx, log, name, run) }) }

	// These need only the base parts, so they run while this peer still starts.
	work.Go(func() { p.leases.Inquire(ctx, grants, began) }) // when earlier leaders may last have granted a lease
	keep("awaited peers", p.blackout.Lead)
	keep("restarts", lease.Restarts{Store: p.store}.Expire)
	keep("voters", p.runVoters)
	keep("keys of Secrets", p.secretsKeys.Lead)
	keep("authorities", p.authorities.Lead)
	keep("gossip key", p.gossipKey.Lead)
	keep("controllers and scheduler", func(ctx context.Context) error { return p.leadAPI(ctx, grants) })
	keep("returning machines", func(ctx context.Context) error { return leadReturns(ctx, p) })
	work.Wait()
	return nil
}

// leadAPI is the leader work that reads from this peer's informers and writes through its API. All parts of the peer
// are made by the time that is ready.
func (p *Peer) leadAPI(ctx context.Context, grants *fence.Grants) error {
	if !awaitAPI(ctx, p.api) {
		return nil
	}
	if err := p.api.Bootstrap(ctx); err != nil {
		return err
	}
	ingresses, err := p.ingressConfig()
	if err != nil {
		return err
	}
	controllers := func(ctx context.Context) error { return controller.Run(ctx, p.controllerConfig(grants)) }
	scheduling := scheduler.Config{
		ClientConfig: p.api.ClientConfig, Logger: p.log.With("component", "scheduler"),
		Informers: func() scheduler.Informers { return controller.NewTerm(p.api.Informers(), p.api.StartInformers) },
	}

	g := newGroup(ctx)
	g.start("controllers", p.authorities.Restarting(controllers, p.api.RenewFrontProxy)) // they publish the CA
	g.start("scheduler", func(ctx context.Context) error { return scheduler.Run(ctx, scheduling) })
	g.start("service addresses", func(ctx context.Context) error { p.api.NewRepair().Run(ctx); return nil })
	g.start("events", p.api.LimitEvents)
	g.start("definitions", p.api.RunDefinitions)
	g.start("ingress", inTerm(p.api, ingressStatus(ingresses, p.live)))
	g.start("certificates", forSite(p, orderCertificates(p.api, ingresses, p.certs.Leftover)))
	g.start("CA of the LAN", p.certs.Lead)
	g.start("operations", p.operations.lead)
	g.start("backups", p.backups.Lead)
	g.start("sources", p.sources.Lead)
	g.start("newer images", forSite(p, func(ctx context.Context) error { return leadImageUpdates(ctx, p) }))
	g.start("extension servers", p.authorities.Restarting(inTerm(p.api, p.api.WatchExtensions), p.api.RenewFrontProxy))
	return g.Wait()
}

func (p *Peer) controllerConfig(grants *fence.Grants) controller.Config {
	ca, key := p.id.CAFiles()
	tokens := authentication.TokenKeys(p.id.ServiceAccountKeys)
	return controller.Config{
		ClientConfig: p.api.ClientConfig, Informers: p.api.Informers(), StartInformers: p.api.StartInformers,
		Kinds: p.api, Members: p.roster, Leases: grants, Copies: p.volumes.Copier, Answers: p.rollouts.Total,
		Captures: p.volumes.Copier, Kept: p.volumes.Survey.Kept, Operations: p.operations.Store,
		FetchImages: p.imageUpdates.Fetcher(siteOf(p)), DiskFault: siteOf(p).DiskFault,
		RootCA: p.id.CAPEM(), CAFile: ca, CAKeyFile: key,
		Tokens: tokens.Generator(serviceaccount.LegacyIssuer), TokenSigned: tokens.Signed,
		LoadBalancerAddresses: p.cfg.LoadBalancer, RebalanceAfter: p.cfg.Rebalance,
		SiteAddresses: p.site.InUse, ReservedAddresses: p.site.Reserved, WithholdShares: p.rehearsal != nil,
		Definitions: []controller.Definition{
			{Name: delivery.Resource().GroupResource().String(), Serial: delivery.DefinitionSerial, YAML: delivery.Definition},
			{Name: checkpoint.Resource().GroupResource().String(), Serial: checkpoint.DefinitionSerial, YAML: checkpoint.Definition},
		},
		GatewayClass: controller.GatewayClass{Name: gateway.Class, Controller: gateway.Controller},
		Logger:       p.log.With("component", "controller"),
	}
}

func (p *Peer) runVoters(ctx context.Context) error {
	members, cancel := p.members.Subscribe()
	defer cancel()
	r := voters.New(voters.Config{
		Self: p.id.Name(), Raft: p.store.Raft(), Writable: p.store.Writable, Log: p.log.With("component", "cluster"),
		Records: p.roster.VoterRecords, Members: p.roster.VoterMembers, Forget: p.registry.Forget,
	})
	return raftstore.OnChange(ctx, p.store, []string{cluster.PeersPrefix}, func(ctx context.Context, records <-chan struct{}) error {
		return r.Run(ctx, records, members)
	})
}

// termWork is leader work with a view of the informers whose handlers end with it.
type termWork func(context.Context, informers.SharedInformerFactory) error

func inTerm(api *apiserver.Server, run termWork) func(context.Context) error {
	return func(ctx context.Context) error {
		term := controller.NewTerm(api.Informers(), api.StartInformers)
		return errors.Join(run(ctx, term), term.Close())
	}
}

// ingressStatus writes the status of Ingresses and Gateways.
func ingressStatus(cfg ingress.Config, live *liveness.Tracker) termWork {
	return func(ctx context.Context, term informers.SharedInformerFactory) error {
		changed := live.Subscribe()
		defer live.Unsubscribe(changed)
		cfg.Informers, cfg.Changed = term, changed
		return ingress.Status(ctx, cfg)
	}
}

// orderCertificates gets certificates by ACME, if there is an issuer.
func orderCertificates(api *apiserver.Server, cfg ingress.Config, leftover func(error)) func(context.Context) error {
	if cfg.ACME.Directory == "" {
		return func(ctx context.Context) error { <-ctx.Done(); return nil }
	}
	return inTerm(api, func(ctx context.Context, term informers.SharedInformerFactory) error {
		cfg.Informers, cfg.ACME.Leftover = term, leftover
		return ingress.Certificates(ctx, cfg)
	})
}
