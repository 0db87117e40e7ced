package network

import (
	"context"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/rundigitalplatform/rookery/network/clienttunnel"
	"github.com/rundigitalplatform/rookery/network/nft"
	"github.com/rundigitalplatform/rookery/network/overlay"
)

const clientsSection = "clients"

// clients keeps the tunnel for clients of published ports, while there are such ports and peers that have one too.
type clients struct {
	net         *Network
	failure     atomic.Pointer[error] // of the last sync
	masqueraded atomic.Pointer[[]overlay.Peer]
	wake        chan struct{} // starts a round of probes

	mu         sync.Mutex            // one writer
	publishing *bool                 // nil: not known yet, so what an earlier run left stays
	removed    bool                  // the kernel has nothing of the tunnel
	carries    map[netip.Prefix]bool // see [clienttunnel.Tunnel]
	paths      []clienttunnel.Path   // to living peers
}

// SetPublishing says whether the cluster has published ports, whose clients need a tunnel to keep their addresses. The
// first call must come before [ServicesSection] is applied. It waits for Ready, and fails only if ctx ends first.
func (n *Network) SetPublishing(ctx context.Context, publishing bool) error {
	if err := n.wait(ctx); err != nil {
		return err
	}
	n.clients.mu.Lock()
	was := n.clients.publishing
	n.clients.publishing = &publishing
	n.clients.mu.Unlock()
	if was == nil || *was != publishing {
		n.clients.sync(ctx)
	}
	return nil
}

// PublishingErr is why that tunnel is not as it should be; nil: it is. The [Prober] tries again. It does not block.
func (n *Network) PublishingErr() error {
	if err := n.clients.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// sync keeps its error to itself, so that routes and Services are written all the same.
func (c *clients) sync(ctx context.Context) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.publishing != nil {
		c.failure.Store(new(c.write(ctx)))
	}
	if len(c.paths) > 0 {
		select {
		case c.wake <- struct{}{}:
		default:
		}
	}
}

func (c *clients) write(ctx context.Context) error {
	if !*c.publishing {
		c.follow(nil)
		return c.remove(ctx)
	}
	peers := c.net.probed.Load()
	if peers == nil {
		for _, table := range c.net.tables {
			table.Expect(clientsSection)
		}
		c.removed = false
		return nil
	}
	t := c.follow(*peers)
	if len(t.Peers) == 0 {
		return c.remove(ctx)
	}
	c.removed = false
	for _, f := range c.net.cfg.Families {
		rules := t.Rules(f.PodCIDR, f.ClusterCIDR, f.ServiceCIDR)
		if err := c.net.Apply(ctx, f.Table(), clientsSection, rules); err != nil {
			return err
		}
	}
	return t.Open()
}

// follow returns the tunnel to these peers, and forgets all others.
func (c *clients) follow(peers []overlay.Peer) clienttunnel.Tunnel {
	t := clienttunnel.Tunnel{MTU: int(c.net.mtu.Load()), Carries: map[netip.Prefix]bool{}}
	for _, f := range c.net.cfg.Families {
		t.Self = append(t.Self, f.PodCIDR)
	}
	var masqueraded []overlay.Peer
	c.paths = nil
	for _, p := range peers {
		tunnels, broken := len(p.PodCIDRs) == len(t.Self), false
		for _, pods := range p.PodCIDRs {
			if !tunnels {
				c.note(pods, false)
			}
			if carries, known := c.carries[pods]; known {
				t.Carries[pods], broken = carries, broken || !carries
			}
		}
		if tunnels {
			t.Peers = append(t.Peers, p.PodCIDRs)
		}
		if tunnels && p.Alive {
			c.paths = append(c.paths, t.Paths(p.PodCIDRs)...)
		}
		if broken && p.Alive {
			masqueraded = append(masqueraded, p)
		}
	}
	c.carries = t.Carries
	c.masqueraded.Store(&masqueraded)
	return t
}

func (c *clients) remove(ctx context.Context) error {
	if c.removed {
		return nil
	}
	if err := clienttunnel.Remove(); err != nil {
		return err
	}
	for family, table := range c.net.tables {
		if !table.Has(clientsSection) {
			continue
		}
		if err := c.net.Apply(ctx, family, clientsSection, nft.NewState()); err != nil {
			return err
		}
	}
	c.removed = true
	return nil
}
