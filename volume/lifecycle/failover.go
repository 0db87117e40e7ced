package lifecycle

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Lead is what the leader has to do about volumes whose primary is gone.
func Lead(v *View) []Action {
	p := newPlanner(v)
	for _, g := range p.groups() {
		r := g[0]
		primary, member := p.Peers[r.Primary()]
		switch {
		case r.Local || r.Ending || r.Awaiting || r.Primary() == "" || p.completeJoint(g):
		case !r.Made:
			p.reassign(r)
		case r.Frozen:
			if !member || primary.Absent {
				p.failOver(g)
			}
		case member && !primary.Dead:
		case member && !p.ordered(g) && !p.restorable(g) && (p.stays(g) != "" || p.awaits(g) > 0):
		case !p.Fenced[r.Primary()]:
			p.do(Action{Kind: Fence, Volumes: g.names(), Peer: r.Primary()})
		case p.restorable(g):
			p.promoteRestored(g.restoring(), nil)
		default:
			p.failOver(g)
		}
	}
	return p.actions
}

// ordered tells whether a person has said from which copies a group is to go on, and their peers live.
func (p *planner) ordered(g group) bool {
	return g.all(func(r *Record) bool { return p.Peers[r.Promote].Alive })
}

// stays is why a group does not leave a primary that is dead; "": it does.
func (p *planner) stays(g group) string {
	switch waiting := g.only(func(r *Record) bool { return r.Wait }); {
	case len(waiting) == len(g):
		return "its claim disables failover (rookery.io/failover: wait)"
	case len(waiting) > 0:
		return "the claim " + waiting[0].Shown() + " disables failover (rookery.io/failover: wait) for all volumes of its pods"
	case g.any((*Record).manual) && len(p.Peers) == 2:
		return "a cluster of two peers without a witness has no automatic failover"
	case g.any((*Record).manual):
		return "its pods may still run there: that peer has not enabled fencing for them yet"
	case g.unprotected():
		return "it is not synchronous, so its copies may lack writes that were synced"
	}
	if pod := p.remaining(g); pod != "" {
		return "pod " + pod + " has not been evicted from there"
	}
	return ""
}

// remaining names a pod of a group that stays on its primary; "": there is none.
func (p *planner) remaining(g group) string {
	for _, pod := range p.Pods {
		if pod.Peer == g[0].Primary() && slices.ContainsFunc(pod.Volumes, g.has) {
			return pod.Name
		}
	}
	return ""
}

// reassign has a volume that is not made yet made where that can be done.
func (p *planner) reassign(r *Record) {
	var able []string
	switch from := p.record(r.Source.Name); {
	case r.Frozen || r.Source.Name != "" && from == nil:
		return
	case from == nil:
		for name, peer := range p.Peers {
			able = with(able, name, peer.Ready && !peer.Cordoned && !p.unsuited(group{r}, name))
		}
	case from.Frozen:
		able = append([]string{from.Primary()}, from.Copies...)
	default:
		able = []string{from.Primary()}
	}
	now, member := p.Peers[r.Primary()]
	if member && !now.Dead && (r.Source.Name == "" || slices.Contains(able, r.Primary())) {
		return
	}
	if i := slices.IndexFunc(able, func(peer string) bool { return p.Peers[peer].Alive }); i >= 0 {
		next := *r
		next.History, next.Copies = []Epoch{{Primary: able[i]}}, with(r.Copies, able[i], false)
		p.write(Event{}, next)
	}
}

// failOver has a group go on without its primary's files: from the newest copy that is in sync, or from the one that a
// person has named. Nothing may write to the group meanwhile.
func (p *planner) failOver(g group) {
	if p.ordered(g) {
		for _, peer := range slices.Compact(slices.Sorted(slices.Values(each(g, func(r *Record) string { return r.Promote })))) {
			p.choose(g.only(func(r *Record) bool { return r.Promote == peer }), []string{peer})
		}
		return
	}
	candidates := slices.DeleteFunc(g.copies(), func(peer string) bool { return !g.inSync(peer) })
	if g[0].Frozen { // each copy of it is all of it, also one that is wanted elsewhere
		candidates = slices.DeleteFunc(slices.Sorted(maps.Keys(p.Peers)), func(peer string) bool {
			return !p.Peers[peer].Alive || p.Peers[peer].Witness
		})
	} else if older := g.only(p.rolledBack); len(older) > 0 {
		candidates = slices.DeleteFunc(candidates, func(peer string) bool {
			return older.any(func(r *Record) bool { return !slices.Contains(p.newer(r), peer) })
		})
	} else if g[0].Primary() == p.Self && g.all(func(r *Record) bool {
		return p.Local[r.Name].exists() && !p.Local[r.Name].Files && r.Synchronous == ""
	}) {
		candidates = append(candidates, p.Self) // only the files are gone
	}
	if candidates, known := p.withoutDamaged(g, candidates); known {
		p.choose(g, candidates)
	}
}

// unaligned tells whether the heads of a primary may not be of one moment: a crash in a round can leave them so, until
// the next one.
func (p *planner) unaligned(g group) bool {
	return len(g) > 1 && g.any(func(r *Record) bool { return p.Local[r.Name].Writable && p.Memory.get(r.Name).Checked == 0 })
}

// choose promotes the candidate that has the newest heads of all the volumes.
func (p *planner) choose(g group, candidates []string) {
	var lacks []string
	heads, asked := map[string][]Position{}, true
	how := promotion{demoted: p.Peers[g[0].Primary()].Alive}
	for _, peer := range candidates {
		report, answered := p.Reports[peer]
		switch {
		case !p.Peers[peer].Alive:
			lacks = append(lacks, peer+" is away too")
		case !answered:
			p.do(Action{Kind: Ask, Volumes: g.names(), Peer: peer})
			asked = false
		case report.Failed:
			lacks = append(lacks, peer+" does not answer")
		case !g.all(func(r *Record) bool { return r.Usable(report.Heads[r.Name]) }):
			lacks = append(lacks, peer+" has no copy")
		case !p.ordered(g) && !g.all(func(r *Record) bool { return r.Recent(report.Heads[r.Name]) }):
			lacks = append(lacks, peer+" has an older copy than it had")
		default:
			if peer == p.Self && len(heads) > 0 && p.unaligned(g) { // it is the last candidate
				continue
			}
			heads[peer] = each(g, func(r *Record) Position { return report.Heads[r.Name] })
			if how.to == "" || slices.CompareFunc(heads[peer], how.from, Position.Compare) > 0 {
				how.to, how.from = peer, heads[peer]
			}
		}
	}
	if !asked {
		return
	}
	if p.GivenUp[g[0].Name] { // it is no failure, and nobody is told
		if how.to != "" {
			p.promote(g, how)
		}
		return
	}
	from := g[0].Primary()
	if how.to == "" {
		why := cmp.Or(strings.Join(lacks, ", "), "no copy is in sync")
		if slices.ContainsFunc(g.copies(), g.damaged) {
			why = cmp.Or(strings.Join(lacks, ", "), "no undamaged copy is in sync")
		}
		p.do(Action{Kind: Tell, Volumes: g.names(), Event: Event{Reason: "NoCopy", Warning: true,
			Message: fmt.Sprintf("The volume cannot fail over from %s: %s. `rookery status` says what to do", from, why)}})
		return
	}
	for peer, has := range heads {
		how.inSync = with(how.inSync, peer, slices.Equal(has, how.from))
	}
	for i, r := range g {
		if how.from[i].Epoch == 0 { // it is of the epoch that ends, whether its peer knows that or not
			how.from[i].Epoch = r.Epoch().Number
		}
	}
	how.event = Event{Reason: "MovedFromCopy", Warning: true, Snapshot: how.from[0].Snapshot,
		Message: fmt.Sprintf("The volume failed over to %s. Writes that only %s has are saved when it returns", how.to, from)}
	how.lossless = g.synchronous() && g.inSync(how.to) && !g.any((*Record).manual)
	if how.lossless {
		how.event.Message = fmt.Sprintf("The volume failed over from %s to %s, with every write that was synced", from, how.to)
		how.event.Lossless = true
	}
	if g.any(p.rolledBack) {
		how.event.Message = fmt.Sprintf("The volume failed over to %s: the disk of %s was rolled back to an older state",
			how.to, from)
	} else if how.demoted {
		how.event.Message = fmt.Sprintf("The volume failed over to %s: its files on %s are lost, or cannot be used", how.to, from)
	}
	p.promote(g, how)
}

// Usable tells whether a volume can go on from a copy's head.
func (r *Record) Usable(head Position) bool {
	if r.Frozen {
		return head.Snapshot == r.Epoch().From.Snapshot
	}
	return head.Snapshot != "" && (r.Descends(head) || head.Epoch > r.Epoch().Number)
}

// Recent tells whether a head can be that of a copy which is in sync: it is usable, and not from before the epoch began.
func (r *Record) Recent(head Position) bool {
	e := r.Epoch()
	return r.Usable(head) && (r.Unwatched || head.Epoch == 0 || head.Epoch >= e.Number || e.begins(head))
}

// Compare orders two positions from which a volume descends: the older one is less.
func (p Position) Compare(other Position) int {
	if p.Epoch > 0 && other.Epoch > 0 && p.Epoch != other.Epoch {
		return cmp.Compare(p.Epoch, other.Epoch)
	}
	return cmp.Compare(p.Snapshot, other.Snapshot)
}
