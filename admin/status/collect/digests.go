package collect

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/rundigitalplatform/rookery/admin/status/monitor"
	"github.com/rundigitalplatform/rookery/api/adminwire"
)

// digest is that of this peer's state at a revision; zero if it does not have that one. At rest it costs nothing.
func (c *Collector) digest(revision int64) monitor.Digest {
	if last := c.digested.Load(); last != nil && last.Revision == revision {
		return *last
	}
	sum, at, err := c.cfg.Store.Digest(revision)
	if err != nil {
		return monitor.Digest{}
	}
	d := monitor.Digest{Revision: at, Sum: sum}
	c.digested.Store(&d)
	return d
}

// diverged are the peers that have another state than this one had at the same revision, or a revision that
// was never committed. Raft cannot see that: it happens when two machines have led under one name.
func (c *Collector) diverged(ctx context.Context, theirs map[string]monitor.Digest) (all []adminwire.Problem) {
	for _, peer := range slices.Sorted(maps.Keys(theirs)) {
		d := theirs[peer]
		if d.Revision == 0 {
			continue
		}
		ahead := d.Revision > c.cfg.Store.Revision() && c.hasQuorum(ctx) && d.Revision > c.cfg.Store.Revision() // after a Sync
		if own := c.digest(d.Revision); ahead || own.Sum != "" && own != d {
			all = append(all, adminwire.Problem{
				ID: adminwire.PeerID(peer, "diverged"), Severity: adminwire.Critical,
				What: fmt.Sprintf("the cluster state on peer %s differs from that on %s, possibly because of a cloned machine",
					peer, c.cfg.Daemon.Name),
				Do: fmt.Sprintf("stop rookery on %s, move the folder raft out of its data directory, and start it again: "+
					"it fetches the leader's state", peer),
			})
		}
	}
	return all
}
