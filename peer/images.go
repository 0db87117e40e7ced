package peer

import (
	"context"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/dynamic"

	"github.com/rundigitalplatform/rookery/apps/imageupdate"
	"github.com/rundigitalplatform/rookery/node/images/exchange"
	"github.com/rundigitalplatform/rookery/peer/images"
	"github.com/rundigitalplatform/rookery/peer/routes/site"
)

// siteOf answers for the machines and images of all peers.
func siteOf(p *Peer) *site.Server {
	return &site.Server{
		Self: p.id.Name(), Peers: p.roster.Info, Remote: p.remote.Admin, Images: p.agent, Ahead: p.agent,
		Ports: p.balancer.Survey, Room: func() (map[string]int64, error) { return p.volumes.Room() },
		ImageAllowed: p.agent.ImageAllowed, Discard: p.agent.DiscardImage, Answering: lanStrangers(p),
		ProbeDisks: probed(p).DiskFault,
	}
}

func newImageExchange(p *Peer) *exchange.Exchange {
	sources := images.Sources{
		Self: p.id.Name(), Records: p.registry.Peers, Alive: p.live.Alive,
		Nodes: p.api.Informers().Core().V1().Nodes().Lister(), Log: p.log,
	}
	return exchange.New(exchange.Config{
		Name: p.id.Name(), Engine: p.machine.Runtime, Peers: sources.For, Do: p.remote.Do, Logger: p.log.With("component", "node"),
	})
}

func imagesForBackup(p *Peer) images.ForBackup {
	return images.ForBackup{
		Self: p.id.Name(), Records: p.registry.Peers, Alive: p.live.Alive, Agent: &p.agent, Content: p.machine.Runtime.Content,
		Exchange: p.images, Log: p.log.With("component", "backup"),
	}
}

// newImageUpdates comes before the API, whose admission asks it.
func newImageUpdates(p *Peer) *imageupdate.Updater {
	clients := sync.OnceValues(func() (c imageupdate.Clients, err error) {
		if c.Typed, err = clientFor(p.api, "image-updates"); err == nil {
			c.Dynamic, err = dynamic.NewForConfig(configFor(p.api, "image-updates"))
		}
		return c, err
	})
	return imageupdate.New(imageupdate.Config{Store: p.store, Clients: clients, Log: p.log.With("component", "images")})
}

func leadImageUpdates(ctx context.Context, p *Peer) error {
	pods := p.api.Informers().Core().V1().Pods().Lister()
	return p.imageUpdates.Lead(ctx, imageupdate.Term{
		Every: p.cfg.Pods.Images.CheckEvery, Site: siteOf(p), Resolve: p.agent.ResolveImage,
		Pods: func() ([]*corev1.Pod, error) { return pods.List(labels.Everything()) },
	})
}
