package lifecycle

import (
	"strings"
)

// Pools are those of a peer besides the default one, with their states, as in "big=ready,ssd=failed".
type Pools string

// The states of a pool. Only one that is ready gets new data.
const PoolReady, PoolFailed, PoolLeaving = "ready", "failed", "leaving"

// State is that of a pool; "": the peer does not have it. The default pool, "", is always ready.
func (p Pools) State(pool string) string {
	if pool == "" {
		return PoolReady
	}
	for pair := range strings.SplitSeq(string(p), ",") {
		if name, state, _ := strings.Cut(pair, "="); name == pool {
			return state
		}
	}
	return ""
}

// lacksPool names a pool of a group that is not ready on a peer; "": all are.
func (p *planner) lacksPool(g group, peer string) string {
	for _, r := range g {
		switch has := p.Peers[peer].Pools; {
		case has.State(r.Pool) != PoolReady:
			return r.Pool
		case has.State(r.Preferred) == PoolFailed:
			return r.Preferred
		}
	}
	return ""
}

// hasPreferred tells whether a peer has a pool that a volume of a group prefers.
func (p *planner) hasPreferred(g group, peer string) bool {
	return g.any(func(r *Record) bool { return r.Preferred != "" && p.Peers[peer].Pools.State(r.Preferred) == PoolReady })
}

// unsuited tells whether a peer gets no new copy of a group, for lack of a pool. A snapshot fits any: it cannot be told
// to ask for another one.
func (p *planner) unsuited(g group, peer string) bool {
	return !g[0].Frozen && p.lacksPool(g, peer) != ""
}

// poolless names a pool for lack of which a group has too few peers for its copies; "": there is none.
func (p *planner) poolless(g group) (pool string) {
	suited := 0
	for name, peer := range p.Peers {
		switch {
		case name == g[0].Primary() || peer.Witness:
		case p.unsuited(g, name) && !g.inSync(name):
			pool = max(pool, p.lacksPool(g, name))
		default:
			suited++
		}
	}
	if suited >= g.wanted() {
		return ""
	}
	return pool
}
