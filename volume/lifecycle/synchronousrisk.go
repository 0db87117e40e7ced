package lifecycle

import (
	"slices"
	"strings"
)

// unsynchronous adds to the risk of a volume that its primary serves what follows from its synchrony.
func (p *planner) unsynchronous(g group, risk Risk, direct Direct) Risk {
	primary := g[0].Primary()
	copied := slices.ContainsFunc(g.copies(), func(peer string) bool { return g.inSync(peer) && p.Peers[peer].Alive })
	relax := strings.Join(each(g.only(func(r *Record) bool { return r.Synchrony == Strict }), func(r *Record) string {
		return "`rookery volumes synchronous " + r.Shown() + " on`"
	}), " and ") + " lets it go on alone"
	switch wanted := g.synchrony(); {
	case wanted == "":
	case !g.synchronous() && !g.insists():
		if !risk.Alone && p.otherMachines(g) > 0 && !g.any(func(r *Record) bool { return r.Wait }) {
			return directRisk(g, direct)
		}
	case !g.synchronous():
		return Risk{What: "is not synchronous yet: pods or programs on " + primary + " have its files from before",
			Do: "wait while its pods restart, and close the files in its folder", Alone: true}
	case !copied && wanted == Strict && risk.What == "":
		return Risk{What: "acknowledges no write: it is strictly synchronous, and there is no other peer for a copy",
			Do: "add a peer; or " + relax, Alone: true, Stuck: true}
	case !copied && wanted == Strict:
		risk.What = "acknowledges no write, since it is strictly synchronous. It " + risk.What
		risk.Do += "; or " + relax
	case !copied && risk.What != "" && slices.ContainsFunc(g.copies(), g.inSync) && !g.any((*Record).Lenient):
		risk.What = "acknowledges no write until the cluster has recorded that its copy is out of reach"
		risk.Do = "wait a few seconds; if this lasts, reconnect " + primary + " with the other peers"
	case !copied && risk.What != "" && g.insists():
		risk.What = "acknowledges writes that only " + primary + " has, although it is synchronous. It " + risk.What
	}
	return risk
}

// directRisk is the risk of a group that has copies in sync, and is not synchronous although that is its default.
func directRisk(g group, why Direct) Risk {
	primary, command := g[0].Primary(), "`rookery volumes synchronous "+g[0].Shown()
	accept := command + " off --group` lets it fail over without its last writes"
	risk := Risk{What: "is not synchronous, so it would wait for " + primary + " instead of failing over: ", Alone: true, Direct: why}
	switch why {
	case NoFUSE:
		risk.What += primary + " has no /dev/fuse"
		risk.Do = "run `modprobe fuse` on " + primary + "; or " + accept
	case Unservable:
		risk.What += "its journal could not be started"
		risk.Do = "remove the cause that the daemon's log on " + primary + " gives, and run " + command + " on`; or " + accept
	case OwnUsers:
		risk.What += "its pod has hostUsers: false, which needs Linux 6.12 for that"
		risk.Do = "upgrade the kernel of " + primary + "; or " + accept
	case InUse:
		risk.What += "it becomes so once all its pods have stopped together"
		risk.Do = command + " on` restarts them now; or " + accept
	default:
		return Risk{What: "is not synchronous yet, so it would wait for " + primary + " instead of failing over", Alone: true,
			Do: "wait a few seconds; if " + primary + " runs an earlier version, upgrade it"}
	}
	return risk
}
