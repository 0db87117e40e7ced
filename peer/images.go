package peer

import (
	"context"
	"math/rand/v2"
	"net/http"
	"slices"

	typedcore "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/rundigitalplatform/rookery/node"
	"github.com/rundigitalplatform/rookery/node/images/exchange"
	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/runtime"
)

// newExchange moves images between this peer and the others.
func (p *Peer) newExchange() *exchange.Exchange {
	return exchange.New(exchange.Config{
		Name: p.id.Name(), Engine: p.cfg.Engine, Peers: p.withImages, Logger: p.log.With("component", "node"),
		Do: func(peer string, req *http.Request) (*http.Response, error) {
			base, transport, err := p.agentOf(req.Context(), peer)
			if err != nil {
				return nil, err
			}
			req.URL.Host = base.Host
			return transport.RoundTrip(req)
		},
	})
}

// withImages are the other peers that live and run pods, those first whose Node says that it has the image. Among
// equals it is by chance, so that not all ask the same one.
func (p *Peer) withImages(ref string) (names []string) {
	records, err := p.registry.Peers()
	if err != nil {
		p.log.Warn("look for peers that have an image", "err", err)
		return nil
	}
	for _, r := range records {
		if r.Name != p.id.Name() && !r.Witness && p.live.alive(r.Name) {
			names = append(names, r.Name)
		}
	}
	rand.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	nodes, known := p.api.Informers().Core().V1().Nodes().Lister(), runtime.Names(ref)
	rank := map[string]int{}
	for _, name := range names {
		node, err := nodes.Get(name)
		if err != nil {
			continue // it has none yet
		}
		for _, image := range node.Status.Images {
			if slices.ContainsFunc(image.Names, func(name string) bool { return slices.Contains(known, name) }) {
				rank[name] = -1
			}
		}
	}
	slices.SortStableFunc(names, func(a, b string) int { return rank[a] - rank[b] })
	return names
}

// pullSecrets reads the logins of pods that run elsewhere, which the API does not tell a node.
func (p *Peer) pullSecrets() (typedcore.SecretsGetter, error) {
	return typedcore.NewForConfig(p.api.ClientConfig("system:rookery-images", "system:masters"))
}

// imageList is [admin.Images.List].
func imageList(self string, agent *node.Agent) func(context.Context) []admin.Image {
	return func(ctx context.Context) (out []admin.Image) {
		all, uses := agent.Images(ctx)
		byID := map[string][]admin.ImageUse{}
		for _, use := range uses {
			if use.ID != "" {
				byID[use.ID] = append(byID[use.ID], admin.ImageUse(use.Use))
			} else {
				out = append(out, admin.Image{Uses: []admin.ImageUse{admin.ImageUse(use.Use)}, Missing: map[string]string{self: use.Why}})
			}
		}
		for _, image := range all {
			out = append(out, admin.Image{
				ID: image.ID, Names: image.Names, Digests: image.Digests, Size: image.Size, Peers: []string{self}, Uses: byID[image.ID],
			})
		}
		return out
	}
}
