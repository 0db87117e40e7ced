package lifecycle

import (
	"cmp"
	"maps"
	"slices"
)

// Place is what the leader has to do about who has copies. The volumes of a group have theirs on the same peers.
func Place(v *View) []Action {
	p := newPlanner(v)
	load := map[string]int{}
	for i := range p.records {
		for _, peer := range p.records[i].Copies {
			load[peer]++
		}
	}
	// Snapshots come last, and wait for a volume whose copies change: they are to be on the same peers.
	groups, changing := slices.Clone(p.groups()), map[string]bool{}
	slices.SortStableFunc(groups, func(a, b group) int { return rank(a[0].Frozen) - rank(b[0].Frozen) })
	for _, g := range groups {
		if g[0].Frozen && changing[g[0].Source.Name] {
			continue
		}
		// Without a primary nothing is copied, and those who have a copy must not be forgotten.
		if r := g[0]; r.Local || r.Ending || r.Frozen && (!r.Made || r.Unsaved) || !p.Peers[r.Primary()].Alive ||
			g.any(func(r *Record) bool { return p.joint[r.Name] }) {
			continue
		}
		want, chosen := p.placed(g, load)
		if !chosen {
			p.do(Action{Kind: AskRoom})
			for _, r := range g {
				changing[r.Name] = true
			}
			continue
		}
		// A copy that is in sync stays so while it is away, until another one is: the primary may have lost its files.
		if !g[0].Unwatched && !slices.ContainsFunc(want, g.inSync) {
			want = append(want, slices.DeleteFunc(g.copies(), func(peer string) bool {
				return !g.inSync(peer) || !p.Peers[peer].Absent && !p.replaceable(g, peer)
			})...)
		}
		want = p.withRivals(g, p.withCramped(g, want))
		// The target of a move stays listed as one more copy, so that the records say when it has caught up.
		for _, r := range g {
			if target, member := p.Peers[r.Target]; member && !target.Dead && r.Target != r.Primary() &&
				slices.Contains(r.Copies, r.Target) && !slices.Contains(want, r.Target) {
				want = append(want, r.Target)
			}
		}
		for _, r := range g {
			next := *r
			next.Copies, next.InSync, next.Stopped = want, among(r.InSync, want), among(r.Stopped, append(slices.Clone(want), r.Primary()))
			if target, member := p.Peers[r.Target]; !member || target.Dead {
				next.Target = ""
			}
			if changing[r.Name] = !sameSet(want, r.Copies); changing[r.Name] || next.Target != r.Target {
				p.write(Event{}, next)
			}
			for _, peer := range want {
				if !slices.Contains(r.Copies, peer) {
					load[peer]++
				}
			}
		}
	}
	return p.actions
}

// wanted is how many copies a group is to have.
func (g group) wanted() int { return slices.Max(each(g, func(r *Record) int { return r.Wanted })) }

func among(some, all []string) []string {
	return slices.DeleteFunc(slices.Clone(some), func(s string) bool { return !slices.Contains(all, s) })
}

func rank(is bool) int {
	if is {
		return 1
	}
	return 0
}

// placed are the peers that are to have copies of a group: those that have one, the best first, and then of the ready
// ones those with room for all that it may hold and with the fewest copies. If none has that room, it is the one with
// the most; a peer that does not say has enough. A snapshot goes where its volume is. chosen is false if their room has
// to be known first.
func (p *planner) placed(g group, load map[string]int) (peers []string, chosen bool) {
	wanted, size := g.wanted(), int64(0)
	for _, r := range g {
		if r.Pool == "" { // the room of other pools is not known
			size += p.needs(r)
		}
	}
	peers = slices.DeleteFunc(g.copies(), func(name string) bool {
		peer, member := p.Peers[name]
		return !member || peer.Absent || p.avoids(g, name) || p.replaceable(g, name)
	})
	slices.SortStableFunc(peers, func(x, y string) int {
		return cmp.Or(rank(g.inSync(y))-rank(g.inSync(x)), rank(p.Peers[y].Alive)-rank(p.Peers[x].Alive),
			rank(g.damaged(x))-rank(g.damaged(y)), rank(p.Peers[x].Cordoned)-rank(p.Peers[y].Cordoned))
	})
	if len(peers) >= wanted {
		return peers[:wanted], true
	}
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(p.Peers)), func(name string) bool {
		return !p.Peers[name].Ready || name == g[0].Primary() || slices.Contains(peers, name) || p.avoids(g, name)
	})
	more := min(wanted-len(peers), len(others))
	if more < len(others) && p.Room == nil {
		return nil, false
	}
	lacks := func(peer string) int64 { // bytes
		if has, said := p.Room[peer]; said {
			return max(size-has, 0)
		}
		return 0
	}
	slices.SortStableFunc(others, func(x, y string) int {
		return cmp.Or(rank(p.hasSource(g[0], y))-rank(p.hasSource(g[0], x)), rank(g.refusedBy(x))-rank(g.refusedBy(y)),
			rank(p.lacksPool(g, x) != "")-rank(p.lacksPool(g, y) != ""),
			rank(p.hasPreferred(g, y))-rank(p.hasPreferred(g, x)), cmp.Compare(lacks(x), lacks(y)),
			rank(p.Peers[x].Cordoned)-rank(p.Peers[y].Cordoned), load[x]-load[y])
	})
	return append(peers, others[:more]...), true
}

// leastRoom is the room that a volume without a size limit is thought to need while it is small.
const leastRoom = 1 << 30

// needs is how many bytes a volume may take: its size, or twice what it uses if it has no limit.
func (p *planner) needs(r *Record) int64 { return cmp.Or(r.Size, max(2*p.Used[r.Name], leastRoom)) }
