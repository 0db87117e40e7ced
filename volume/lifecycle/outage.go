package lifecycle

import (
	"fmt"
	"slices"
	"time"
)

// Complete tells whether the copies in sync are known to have all of a volume: its primary has stopped in order.
func (r *Record) Complete() bool { return slices.Contains(r.Stopped, r.Primary()) && len(r.InSync) > 0 }

// awaits returns for how much longer a group waits for its primary after an outage of the site; 0: it does not.
func (p *planner) awaits(g group) time.Duration {
	if g.all((*Record).Complete) {
		return 0
	}
	return p.Peers[g[0].Primary()].Awaited
}

// missing tells whether a group's primary has not come back since an outage. It writes nothing before it has a quorum,
// and so can say itself which copies fall behind.
func (p *planner) missing(g group) bool {
	primary := p.Peers[g[0].Primary()]
	return p.Synced && primary.Awaited > 0 && !primary.Alive
}

// unplugged tells whether the pool of one of a group's volumes is away on this peer.
func (p *planner) unplugged(g group) bool {
	return g.any(func(r *Record) bool { return p.Unplugged[r.Name] })
}

// Resumed tells whether the wait for this peer after an outage may end: it has the disks of its volumes, and each copy
// that is recorded as in sync has confirmed what was written before this process began.
func Resumed(v *View) bool {
	p := newPlanner(v)
	return v.Synced && !slices.ContainsFunc(p.groups(), func(g group) bool {
		if g[0].Primary() != p.Self || !g[0].joins() {
			return false
		}
		unconfirmed := func(peer string) bool { return g.inSync(peer) && p.lag(g, peer) == forever }
		return p.Broken || p.unplugged(g) || p.whole(g) && slices.ContainsFunc(g.copies(), unconfirmed)
	})
}

// countdown is the risk of a volume that fails over when the wait for its primary ends. cure brings that back.
func countdown(r *Record, left time.Duration, what, cure string) Risk {
	writes := "its last writes"
	if r.Synchronous != "" && !r.Lenient() {
		writes = "writes that were not synced"
	}
	return Risk{
		What: fmt.Sprintf("waits up to %v more before it fails over: %s since an outage of the site, and %s may be only there",
			left, what, writes),
		Do: fmt.Sprintf("%s, and nothing is lost; or go on at once with `rookery volumes promote %s`, which first shows "+
			"what would be lost", cure, r.Shown()),
		Waits: true, Left: left,
	}
}
