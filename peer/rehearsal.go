package peer

import (
	"context"
	"crypto/rand"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/backup/rehearsal"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/gossipkey"
)

// readRehearsal finds out whether this peer is a rehearsal of a restore. It comes before all other parts, and the
// answer holds until the daemon ends. docs/design/rehearsal.md lists the parts that ask.
func readRehearsal(p *Peer) (err error) {
	if p.rehearsal, err = rehearsal.Read(p.cfg.DataDir); p.rehearsal != nil {
		p.cfg.SiteAddress, p.cfg.Seeds = nil, nil
		p.log.Warn("this is a rehearsal of a restore, and not the site", "ends", rehearsal.Ways)
	}
	return err
}

// forSite returns work that acts outside of the cluster; in a rehearsal, work that only waits for its end.
func forSite(p *Peer, run func(context.Context) error) func(context.Context) error {
	if p.rehearsal == nil {
		return run
	}
	return func(ctx context.Context) error { <-ctx.Done(); return nil }
}

// firstGossipKey is the cluster's. A rehearsal gets a random one, so that it and the site's peers cannot hear each other.
func firstGossipKey(p *Peer) []byte {
	key := p.id.GossipKey()
	if p.rehearsal != nil {
		rand.Read(key) // it never fails
	}
	return key
}

// keyedGossip is what gets the cluster's gossip keys. That of a rehearsal ignores them.
func keyedGossip(p *Peer) gossipkey.Gossip {
	if p.rehearsal != nil {
		return fixedKey{p.members}
	}
	return p.members
}

type fixedKey struct{ *cluster.Members }

func (fixedKey) SetKeys([][]byte) error { return nil }

func rehearsalRoutes(p *Peer) rehearsal.Routes {
	return rehearsal.Routes{
		Record: p.rehearsal, DataDir: p.cfg.DataDir, Fingerprint: p.id.Fingerprint(), Log: p.log,
		Restart: func() {
			if p.cfg.Program != nil { // else whoever runs the peer starts it again
				p.cfg.Program.Restart()
			}
		},
	}
}

// statusOf is this peer's answer to `rookery status`.
func statusOf(ctx context.Context, p *Peer) adminapi.Status {
	s := p.collector.Status(ctx, p.monitor)
	if p.rehearsal != nil {
		s.Rehearsal = &adminapi.Rehearsal{Made: p.rehearsal.Made}
	}
	return s
}
