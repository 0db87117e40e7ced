package lifecycle

import (
	"cmp"
	"slices"
)

// confess records whether this peer's data of a group is damaged, and whether it can hold a copy.
func (p *planner) confess(g group) {
	if !p.Synced || g.any(func(r *Record) bool { return !r.joins() || r.Unwatched || p.joint[r.Name] }) {
		return
	}
	for _, r := range g {
		next, files := *r, p.Local[r.Name].Damaged
		next.Storeless = with(r.Storeless, p.Self, p.Broken && r.Primary() != p.Self)
		if !p.Broken {
			next.Damaged, next.Cramped = with(r.Damaged, p.Self, files != ""), with(r.Cramped, p.Self, p.lacksRoom(r))
		}
		if !sameSet(next.Damaged, r.Damaged) || !sameSet(next.Cramped, r.Cramped) || !sameSet(next.Storeless, r.Storeless) {
			p.write(Event{}, next)
		}
	}
}

func (g group) damaged(peer string) bool {
	return g.any(func(r *Record) bool { return slices.Contains(r.Damaged, peer) })
}

// undamaged are the peers that live and are to have copies of a group, in which no damage is known.
func (p *planner) undamaged(g group) []string {
	return slices.DeleteFunc(g.copies(), func(peer string) bool { return !p.Peers[peer].Alive || g.damaged(peer) })
}

// shuns tells whether a primary does not hand a group over to a peer: that has damage, and another one has none.
func (p *planner) shuns(g group, peer string) bool {
	return peer != p.Self && g.damaged(peer) && (!g.damaged(p.Self) || slices.ContainsFunc(p.undamaged(g), g.inSync))
}

// withoutDamaged takes those with damage from the candidates of a failover, if a whole copy lives. Should that be
// outdated, a person chooses between the two losses. known is false while peers have to be asked.
func (p *planner) withoutDamaged(g group, candidates []string) (left []string, known bool) {
	if !slices.ContainsFunc(candidates, g.damaged) {
		return candidates, true
	}
	known = true
	for _, peer := range slices.Concat(candidates, p.undamaged(g)) {
		switch report, answered := p.Reports[peer]; {
		case !p.Peers[peer].Alive:
		case !answered:
			p.do(Action{Kind: Ask, Volumes: g.names(), Peer: peer})
			known = false
		case g.damaged(peer):
		case report.Failed || g.all(func(r *Record) bool { return r.Recent(report.Heads[r.Name]) }):
			candidates = slices.DeleteFunc(candidates, g.damaged)
		}
	}
	return candidates, known
}

// Donor is a peer from whose snapshot this one may take blocks in the place of damaged ones. This peer has that
// snapshot too.
type Donor struct {
	Peer, Snapshot string
	// Files: the blocks go into the files that pods write to, where these have not changed since the snapshot.
	// Else they go into the snapshot.
	Files bool
}

// Donors are those for a volume's damage on this peer. One with damage of its own may still have the blocks.
func Donors(v *View, name string) (all []Donor) {
	p := newPlanner(v)
	r, l := p.record(name), p.Local[name]
	if r == nil || l.Files && (r.Primary() != p.Self || p.role(r) != active) {
		return nil // files that change after their epoch would count as diverged
	}
	for _, peer := range append([]string{r.Primary()}, r.Copies...) {
		d := Donor{Peer: peer, Snapshot: l.Head.Snapshot, Files: l.Files}
		if l.Files {
			d.Snapshot = cmp.Or(p.Memory.get(name).Acks[peer].Head.Snapshot, d.Snapshot)
		}
		if peer != p.Self && p.Peers[peer].Alive && slices.Contains(l.Snapshots, d.Snapshot) {
			all = append(all, d)
		}
	}
	return all
}
