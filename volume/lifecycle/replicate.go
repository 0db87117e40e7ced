package lifecycle

import (
	"cmp"
	"slices"
	"time"
)

const (
	// Every is how often a volume is copied if it has changed, unless its class or its store want that less often.
	Every = 10 * time.Second
	// DefaultMaxLag is the most that a failover loses, unless three intervals are more or the claim says otherwise.
	DefaultMaxLag = time.Minute
	// MinMaxLag leaves an interval, and time for its transfer, beside the margin.
	MinMaxLag = Every + 5*time.Second + margin
	// margin is how long before the bound a copy is recorded as outdated. If that cannot be written, the primary's lease
	// is not renewed, and its pods are dead within 13 s.
	margin = 15 * time.Second
	// trusted is for how long a peer counts as having what it said it has. lasting is the same of what never changes.
	trusted, lasting = 5 * time.Minute, time.Hour
	// recent is how new its word must be for a copy to be recorded as in sync.
	recent = 5 * time.Second
)

// Bound is the most that a failover of a volume loses, on a store that likes snapshots so often.
func (r *Record) Bound(store time.Duration) time.Duration {
	return cmp.Or(r.MaxLag, max(DefaultMaxLag, 3*cmp.Or(r.Every, store, Every)))
}

// limit is the lag at which a copy of a group is outdated.
func (p *planner) limit(g group) time.Duration {
	return slices.Min(each(g, func(r *Record) time.Duration { return r.Bound(p.EveryOf(r.Name)) })) - margin
}

// due is when the next snapshot of active volumes is. It is soon enough for their copies to stay in sync.
func (p *planner) due(g group) time.Duration {
	checked := p.Memory.get(g[0].Name).Checked
	if checked == 0 || g.any(func(r *Record) bool { return p.Memory.get(r.Name).Checked != checked }) {
		return 0 // their heads may not be of one moment
	}
	every := slices.Min(each(g, func(r *Record) time.Duration { return cmp.Or(r.Every, p.EveryOf(r.Name), Every) }))
	rest := slices.Max(each(g, func(r *Record) time.Duration { return p.Memory.get(r.Name).Rest }))
	if p.yielding(g) { // its pods are about to be killed, and the failover is to have what they wrote last
		return checked + max(min(rest, p.limit(g)/2), time.Second)
	}
	least := Every
	if p.quiet(g) {
		least = quietEvery
	}
	return checked + max(min(max(every, rest), p.limit(g)/2), least)
}

// yielding tells whether the pods of a group end with a lease that this peer does not renew.
func (p *planner) yielding(g group) bool { return p.Peers[p.Self].Yielding && !g.any((*Record).manual) }

// snapshot takes the next heads: when it is time, and when the last pod has ended.
func (p *planner) snapshot(g group) {
	writable, final := g.only(p.is(active)), !p.wanted(g)
	if p.PodsUnknown && (len(writable) > 1 || writable.any(func(r *Record) bool { return p.EveryOf(r.Name) != 0 })) {
		return // they would have to be frozen for it
	}
	if len(writable) > 0 && (p.Now >= p.due(writable) || final && !p.exact(g) || writable.any(p.overtaken) || p.awaitsMark(g)) {
		p.do(Action{Kind: Snapshot, Volumes: writable.names(), At: p.Now, Final: final, Apart: len(p.parts(g)) > 1,
			Ancestors: p.ancestors(writable)})
	}
}

// exact tells whether the heads of a whole group are all that there is.
func (p *planner) exact(g group) bool {
	return g.all(func(r *Record) bool {
		return !p.Local[r.Name].Writable || !p.Local[r.Name].Files || p.Memory.get(r.Name).Final
	})
}

// head is a volume's newest snapshot, as its copies are to have it.
func (p *planner) head(r *Record) Position {
	return Position{Epoch: r.Epoch().Number, Snapshot: p.Local[r.Name].Head.Snapshot}
}

// has tells whether a peer has said that it has the heads.
func (p *planner) has(g group, peer string) bool {
	return g.all(func(r *Record) bool { return p.Memory.get(r.Name).Acks[peer].Head == p.head(r) })
}

// heard is how long ago a peer said what it has of a group.
func (p *planner) heard(g group, peer string) time.Duration {
	at := slices.Min(each(g, func(r *Record) time.Duration { return p.Memory.get(r.Name).Acks[peer].Heard }))
	if at == 0 {
		return forever
	}
	return p.Now - at
}

const forever = time.Duration(1<<63 - 1)

// lag is for how long a peer's copy of a group may have lacked what was written; forever: that is not known.
func (p *planner) lag(g group, peer string) (most time.Duration) {
	for _, r := range g {
		ack := p.Memory.get(r.Name).Acks[peer]
		switch {
		case p.Broken && ack.At == 0:
			return forever
		case p.Broken:
			most = max(most, p.Now-ack.At)
		case ack.Head.Snapshot == p.head(r).Snapshot && p.exact(group{r}):
		case p.role(r) == pending && !p.Local[r.Name].Writable && !r.Unwatched && slices.Contains(r.InSync, peer):
		case ack.At == 0:
			return forever
		default:
			most = max(most, p.Now-ack.At)
		}
	}
	return most
}

// allowed tells whether a peer's copy may stay recorded as in sync.
func (p *planner) allowed(g group, peer string) bool {
	switch lag := p.lag(g, peer); {
	case p.Stopping && g.all(func(r *Record) bool { return r.Synchronous == Strict }):
		return true // nothing is acknowledged without it
	case p.Stopping:
		return lag == 0 && p.exact(g) // what is planned loses nothing
	case p.yielding(g):
		return true // it falls no further behind than after a crash; [Leasable] sees to that
	case p.comparing(g) && !p.Broken && (p.unwritten(g) || p.sinceFound(g) < awaitPods):
		return true // the volume may have to fail over to it; pods that run get no lease meanwhile
	case lag == forever && !p.wanted(g):
		return p.Now < p.limit(g) // it is as good as it was for the process before
	default:
		return lag < p.limit(g)
	}
}

// fit tells whether a peer's copy may be recorded as in sync, once it has confirmed what it has.
func (p *planner) fit(g group, peer string) bool {
	placed := g.all(func(r *Record) bool { return slices.Contains(r.Copies, peer) && !slices.Contains(r.Stopped, peer) })
	return placed && p.lag(g, peer) < p.limit(g)*2/3 && p.allowed(g, peer)
}

// sync sends the heads to the peers that have copies, and to the one that the group is to move to.
func (p *planner) sync(g group, destination string) {
	at := p.Now
	if writable := g.only(func(r *Record) bool { return p.Local[r.Name].Writable && p.Local[r.Name].Files }); len(writable) > 0 {
		if p.due(writable) == 0 || writable.any(p.is(pending)) {
			return
		}
		if !p.exact(g) {
			at = p.Memory.get(writable[0].Name).Checked
		}
	}
	peers, trust := g.copies(), trusted
	if destination != "" {
		peers = with(peers, destination, true)
	}
	if g[0].Frozen {
		trust = lasting
	}
	for _, peer := range peers {
		heard := p.heard(g, peer)
		confirm := heard > recent && (!g.inSync(peer) && p.fit(g, peer) || peer == destination && !p.wanted(g))
		if !p.Peers[peer].Alive || p.uncompared(g, peer) || p.has(g, peer) && heard < trust && !confirm {
			continue
		}
		if p.queued(g[0], peer) {
			continue
		}
		a := Action{Kind: Sync, Volumes: g.names(), Peer: peer, At: at, Commit: p.commit(g, peer), Source: g[0].Source}
		a.Urgent = (p.Stopping || peer == destination) && !p.wanted(g)
		p.do(a)
	}
}

func (p *planner) commit(g group, peer string) Commit {
	c := Commit{Heads: map[string]Position{}, Began: map[string]string{}, Lineages: map[string]*Lineage{}}
	for _, r := range g {
		c.Heads[r.Name], c.Lineages[r.Name] = p.head(r), p.Local[r.Name].lineage()
		if mem := p.Memory.get(r.Name); mem.Began != "" && !mem.Acks[peer].Offered {
			c.Began[r.Name] = mem.Began
		} else if mem.Acks[peer].refused && !r.Unwatched {
			c.Began[r.Name] = p.head(r).Snapshot
		}
	}
	return c
}

// tend writes what the primary knows better than the records of a group.
func (p *planner) tend(g group) {
	if g[0].Frozen {
		if g[0].Unsaved {
			p.write(Event{}, *g[0])
		}
		return
	}
	var inSync, mirrors []string
	event := Event{}
	journaled, enforces := len(p.journaled(g)) == len(g), p.enforces(g)
	for _, peer := range g.copies() {
		was := g.inSync(peer)
		is := was && p.allowed(g, peer) || p.fit(g, peer) && p.heard(g, peer) <= recent
		if enforces {
			is = is && p.promotable(g, peer)
			mirrors = with(mirrors, peer, is || p.waitsFor(g, peer))
		} else if journaled && g.any(func(r *Record) bool { return r.Synchronous != "" }) {
			is = false // it has been joined by a volume that has no journal yet
		}
		inSync = with(inSync, peer, is)
		if was && p.mirror(g, peer).Stalled {
			event = Event{Reason: "NotSynchronous", Warning: true, Message: "The copy on " + peer + " does not confirm writes, " +
				"and is not promoted by itself until it has caught up: `rookery status` says why"}
		} else if lag := p.lag(g, peer); was && !is && !p.Stopping && lag != forever && (!enforces || g.synchronous()) {
			event = Event{Reason: "NotCopied", Warning: true, Message: "The copy on " + peer + " is outdated, and is not promoted " +
				"by itself until it has caught up: `rookery status` says why"}
		}
	}
	// Pods without a lease may have written for any time since these copies were recorded as in sync.
	unbounded := slices.ContainsFunc(inSync, func(peer string) bool {
		m := p.mirror(g, peer)
		return p.lag(g, peer) >= p.limit(g) || enforces && g.any(p.served) && (!m.Exact || m.Optional)
	})
	var changed []Record
	for _, part := range p.regroup(g) {
		waits := part.any(func(r *Record) bool { return r.Wait }) // for all: their pod holds no lease
		for _, r := range part {
			next := *r
			next.InSync, next.Stopped = inSync, with(r.Stopped, p.Self, p.Stopping)
			next.Pinned = waits || p.pinned(g) || r.Pinned && (p.Unleased || unbounded)
			next.Refusing = p.refusing(g, r)
			if next.Mirrors = mirrors; part.synchrony() == "" || !journaled {
				next.Synchronous, next.Mirrors = "", nil
			} else if enforces {
				next.Synchronous = part.synchrony()
			}
			next.Unwatched, next.Joint, next.Promote, next.Group = false, nil, "", nil
			if !p.wanted(g) && len(part) == len(g) && len(among(part.names(), r.Group)) == len(part) {
				next.Group = r.Group // claims that are deleted one after the other are kept together
			} else if len(part) > 1 {
				next.Group = part.names()
			}
			if next.Target == p.Self {
				next.Target = ""
			}
			if r.Unsaved || r.Unwatched || r.Joint != nil || next.Promote != r.Promote || next.Target != r.Target ||
				next.Pinned != r.Pinned || !sameSet(next.InSync, r.InSync) || !sameSet(next.Stopped, r.Stopped) ||
				!slices.Equal(next.Group, r.Group) || !sameSet(next.Refusing, r.Refusing) ||
				next.Synchronous != r.Synchronous || !sameSet(next.Mirrors, r.Mirrors) {
				changed = append(changed, next)
			}
		}
	}
	p.write(event, changed...)
}

// refusing is a volume's [State.Refusing], as this peer knows it.
func (p *planner) refusing(g group, r *Record) (peers []string) {
	for peer, ack := range p.Memory.get(r.Name).Acks {
		peers = with(peers, peer, ack.Failed-ack.Failing >= refusingAfter && p.Now-ack.Failed < refusingFor)
	}
	for peer, is := range p.Peers {
		if p.shuns(g, peer) || peer != p.Self && !is.Witness && p.unsuited(g, peer) && !g.inSync(peer) {
			peers = with(peers, peer, true)
		}
	}
	return peers
}

func sameSet(a, b []string) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(s string) bool { return !slices.Contains(b, s) })
}

// regroup divides a group that no pods use together any more, once its copies have all that they wrote together.
func (p *planner) regroup(g group) []group {
	behind := slices.ContainsFunc(g.copies(), func(peer string) bool { return g.inSync(peer) && !p.has(g, peer) })
	if behind || p.PodsUnknown || !g.all(func(r *Record) bool { return p.Memory.get(r.Name).Apart }) {
		return []group{g}
	}
	return p.parts(g)
}

// pinned tells whether a group is to be [State.Pinned] whatever its claims say. Of two peers only one votes: with a lease,
// the loss of that one would stop pods on the other. The pin begins when the other peer has a copy.
func (p *planner) pinned(g group) bool {
	return len(p.Peers) == 2 && g.all(func(r *Record) bool {
		for peer, ack := range p.Memory.get(r.Name).Acks {
			if _, member := p.Peers[peer]; member && ack.Head.Epoch > 0 {
				return true
			}
		}
		return r.Pinned
	})
}
