package lifecycle

import (
	"slices"
	"strings"
)

// unsynchronous adds to the risk of a volume that its primary serves what follows from its synchrony.
func (p *planner) unsynchronous(g group, risk Risk) Risk {
	primary := g[0].Primary()
	copied := slices.ContainsFunc(g.copies(), func(peer string) bool { return g.inSync(peer) && p.Peers[peer].Alive })
	relax := strings.Join(each(g.only(func(r *Record) bool { return r.Synchrony == Strict }), func(r *Record) string {
		return "`rookery volumes synchronous " + r.Shown() + " on`"
	}), " and ") + " lets it go on alone"
	switch wanted := g.synchrony(); {
	case wanted == "":
	case !g.synchronous():
		return Risk{What: "is not synchronous yet: pods or programs on " + primary + " have its files from before",
			Do: "wait while its pods restart, and close the files in its folder", Alone: risk.Alone}
	case !copied && wanted == Strict && risk.What == "":
		return Risk{What: "acknowledges no write: it is strictly synchronous, and there is no other peer for a copy",
			Do: "add a peer; or " + relax, Alone: true, Stuck: true}
	case !copied && wanted == Strict:
		risk.What = "acknowledges no write, since it is strictly synchronous. It " + risk.What
		risk.Do += "; or " + relax
	case !copied && risk.What != "" && slices.ContainsFunc(g.copies(), g.inSync) && !g.any((*Record).Lenient):
		risk.What = "acknowledges no write until the cluster has recorded that its copy is out of reach"
		risk.Do = "wait a few seconds; if this lasts, reconnect " + primary + " with the other peers"
	case !copied && risk.What != "":
		risk.What = "acknowledges writes that only " + primary + " has, although it is synchronous. It " + risk.What
	}
	return risk
}
