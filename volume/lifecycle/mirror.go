package lifecycle

import "slices"

// Mirroring is what a primary does with the journal of volumes that are used together.
type Mirroring struct {
	Volumes []string // sorted
	// Followers are the peers that are to get it, sorted.
	Followers []string
	// Required are the peers without which no write is acknowledged, sorted.
	Required []string
	// Lenient: a required peer that has stalled is left out. No copy of these volumes is promoted by itself.
	Lenient bool
	// Held: no write is acknowledged at all.
	Held bool
}

// Alone tells whether writes are acknowledged while there is no daemon.
func (m Mirroring) Alone() bool { return !m.Held && (m.Lenient || len(m.Required) == 0) }

// Mirrorings are those of the volumes in [View.Journals]. They have to hold before the actions of a [Plan] for the same
// view begin. While the records may be old there are none, and the journals go on as they do without a daemon.
func Mirrorings(v *View) (all []Mirroring) {
	if len(v.Journals) == 0 {
		return nil
	}
	p := newPlanner(v)
	for _, g := range p.groups() {
		if m := p.mirroring(g); len(m.Volumes) > 0 && (p.Synced || m.Lenient) {
			all = append(all, m)
		}
	}
	for _, pod := range p.Pods {
		if pod.Name == Journaling && p.Synced && p.record(pod.Volumes[0]) == nil { // its claim was deleted by force
			all = append(all, Mirroring{Volumes: pod.Volumes})
		}
	}
	return all
}

func (p *planner) mirroring(g group) Mirroring {
	m := Mirroring{Volumes: g.only(p.served).names()}
	strict := g.synchrony() == Strict && !g[0].Ending
	// A claim's wish to wait can be taken back without this peer. The pin cannot.
	m.Lenient = !strict && g.any(func(r *Record) bool { return r.Pinned }) && (p.pinned(g) || g.any(func(r *Record) bool { return r.Wait }))
	for _, r := range g {
		for _, peer := range slices.Concat(r.Mirrors, r.InSync) {
			m.Required = with(m.Required, peer, r.Synchronous != "" && !r.Ending || slices.Contains(m.Required, peer))
		}
	}
	m.Held = g[0].Primary() != p.Self || strict && !(g.synchronous() && slices.ContainsFunc(m.Required, g.inSync))
	for _, peer := range g.copies() {
		m.Followers = with(m.Followers, peer, g[0].Primary() == p.Self && g.synchrony() != "" && g.all(p.served) && p.follows(g, peer))
	}
	return m
}

// follows tells whether a peer is to get the journal of a group. Snapshots have to keep up there, since only they end it.
func (p *planner) follows(g group, peer string) bool {
	lag, listed := p.lag(g, peer), g.mirrored(peer)
	return p.Peers[peer].Alive && p.suits(g, peer) && g.all(p.is(active)) && (listed || !p.Stopping) &&
		(lag < p.limit(g) || listed && lag == forever)
}

// suits tells whether a peer may be a mirror of a group.
func (p *planner) suits(g group, peer string) bool {
	return g.all(func(r *Record) bool { return slices.Contains(r.Copies, peer) && !slices.Contains(r.Stopped, peer) })
}

// mirrored tells whether the records of a group name a peer as one for which writes wait.
func (g group) mirrored(peer string) bool {
	return g.synchronous() && g.all(func(r *Record) bool { return slices.Contains(r.Mirrors, peer) })
}

// mirror is how a peer is for all volumes of a group.
func (p *planner) mirror(g group, peer string) Mirror {
	all := Mirror{Connected: true, Following: true, Exact: true}
	for _, r := range g {
		m := p.Journals[r.Name].Mirrors[peer]
		all.Connected, all.Following, all.Exact = all.Connected && m.Connected, all.Following && m.Following, all.Exact && m.Exact
		all.Optional, all.Stalled = all.Optional || m.Optional, all.Stalled || m.Stalled
	}
	return all
}

// awaitsMark tells whether the journal of a group needs a snapshot now.
func (p *planner) awaitsMark(g group) bool {
	return g.all(func(r *Record) bool { return p.Journals[r.Name].Long }) ||
		slices.ContainsFunc(g.copies(), func(peer string) bool { return p.mirror(g, peer).Connected })
}

// promotable tells whether a copy of a synchronous group may be recorded as in sync. It has to be recorded as a mirror
// first. Taking it out of those is then a change of the record, after which no earlier write that adds it can succeed.
func (p *planner) promotable(g group, peer string) bool {
	switch m := p.mirror(g, peer); {
	case !g.mirrored(peer) || m.Stalled:
		return false
	case g.inSync(peer):
		return true
	case g.any(p.served):
		return m.Exact && (!m.Optional || g.all(func(r *Record) bool { return r.Pinned }))
	}
	return p.exact(g) && p.has(g, peer)
}

// waitsFor tells whether a peer that is not in sync is to be recorded as a mirror.
func (p *planner) waitsFor(g group, peer string) bool {
	switch m := p.mirror(g, peer); {
	case p.Stopping && g.any(p.served) || !p.suits(g, peer) || !p.Peers[peer].Alive || m.Stalled:
		return false
	case g.mirrored(peer):
		return true
	case g.any(p.served):
		return m.Following
	}
	return p.fit(g, peer)
}
