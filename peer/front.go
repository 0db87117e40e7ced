package peer

import (
	"context"
	"net/http"
	"net/url"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/backup/rehearsal"
	"github.com/rundigitalplatform/rookery/admin/bundle/trust"
	"github.com/rundigitalplatform/rookery/admin/console"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/peer/images"
	"github.com/rundigitalplatform/rookery/peer/routes/access"
	"github.com/rundigitalplatform/rookery/peer/routes/bundles"
	"github.com/rundigitalplatform/rookery/peer/routes/front"
)

// composeFront makes the HTTP server, Docker's API and the kubelet's port.
func (p *Peer) composeFront() {
	p.server = &front.Server{Peer: p.port.VerifyPeer, User: p.api.User, Log: p.log}
	p.docker = newDockerServer(p.api, p.log.With("component", "docker"))
	p.kubelet = &front.Kubelet{
		Self: p.id.Name(), Port: p.cfg.Ports.Kubelet, Server: p.server, Certificate: p.id.GetCertificate,
		Handler: p.api.Kubelet(p.id.Name(), p.agent.Handler()), Sockets: p.machine.Sockets,
	}
}

// serve answers HTTP on the peer port until ctx ends.
func (p *Peer) serve(ctx context.Context) error {
	tokens := cluster.NewTokens(p.store, p.id.Pin)
	own := &adminapi.Server{
		Self: p.id.Name(), Tokens: tokens, Registry: p.registry, Peers: p.roster.Info, Problems: p.monitor.Handler(),
		Secrets: p.keys, CA: p.authorities.Rotator(), Gossip: p.gossipKey, Alerts: p.alerts.Alerter,
		Backup: p.taker.Take, Volumes: p.volumes.Admin(), History: p.history.Admin(),
		TryPod: p.agent.TryPod, Answers: p.rollouts.Counted, Log: p.log.With("component", "http"),

		Status:  func(ctx context.Context) adminapi.Status { return statusOf(ctx, p) },
		Address: func() string { return p.addresses.ForJoin(p.cfg.Ports.API) },
		Net:     adminapi.Net{Service: p.netcheck.Service, Check: p.netcheck.Check},
		Images: adminapi.Images{
			Load: p.agent.LoadImage, List: images.List(p.id.Name(), p.agent), Newer: p.imageUpdates.Newer, Spool: p.cfg.DataDir,
			Open: imagesForBackup(p).Open,
		},
		Site: siteOf(p),
		Remote: func(name string) (*url.URL, http.RoundTripper, error) {
			return p.remote.Endpoint(context.Background(), name)
		},
	}
	client, err := clientFor(p.api, "bundles")
	if err != nil {
		return err
	}
	own.Bundles = (&bundles.Server{
		Self: p.id.Name(), Remote: p.remote.Endpoint, Images: p.agent, OpenLayer: p.machine.Runtime.OpenLayer,
		Program: p.cfg.Program, Keys: trust.New(client).Keys, Log: own.Log,
	}).Handler()
	off, err := newSwitchOff(p)
	if err != nil {
		return err
	}
	to := front.Routes{
		Guard: access.Config{
			Peer: func(r *http.Request) (string, error) { return p.remote.Verify(r.TLS) },
			User: p.api.User, Admin: p.api.IsAdmin, Confirm: p.api.ConfirmUser, Audit: p.api.ServeAudited,
		},
		Join: &cluster.JoinHandler{
			Identity: p.id, Registry: p.registry, Tokens: tokens, Current: p.addresses.Current,
			Keys:     func() ([]byte, error) { return keyring.Encode(p.keys.Keys()) },
			Settings: settingsStore(p).ForJoin,
			Refusal:  p.rehearsal.Refusal(rehearsal.TakesNoPeers),
			Log:      p.log.With("component", "cluster"),
		},
		API: p.api.Handler(), Console: p.lanCA.Offer(console.Handler()), Agent: p.agent.Handler(),
		Copies: p.volumes.Copier.Handler(), Images: p.images.Handler(p.agent.OfferImage),
		Keys: p.secretsKeys, Authorities: p.authorities, Lease: p.leases, Sources: p.sources,
		Admin: front.CurrentLists(p.store.Sync, rehearsalRoutes(p).Guard(consoleRoutes(p, own, off))),
	}
	return p.server.Serve(ctx, p.port.API(), to.Handler())
}
