package network

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/rundigitalplatform/rookery/network/internal/clienttunnel"
	"github.com/rundigitalplatform/rookery/network/nft"
)

const clientsSection = "clients"

// clients keeps the tunnel for clients of published ports, while there are such ports and peers that have one too.
type clients struct {
	net     *Network
	failure atomic.Pointer[error] // of the last sync

	mu         sync.Mutex // one writer
	publishing *bool      // nil: not known yet, so what an earlier run left stays
	removed    bool       // the kernel has nothing of the tunnel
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
}

func (c *clients) write(ctx context.Context) error {
	if !*c.publishing {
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
	t := clienttunnel.Tunnel{MTU: int(c.net.mtu.Load())}
	for _, f := range c.net.cfg.Families {
		t.Self = append(t.Self, f.PodCIDR)
	}
	for _, p := range *peers {
		if p.TunnelsClients && len(p.PodCIDRs) == len(t.Self) {
			t.Peers = append(t.Peers, p.PodCIDRs)
		}
	}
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
