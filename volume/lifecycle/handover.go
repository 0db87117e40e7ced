package lifecycle

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// asking is for how long a peer counts as waiting for a volume after it has asked for it.
const asking = 5 * time.Second

// destination is the peer that a group is to move to; "": it stays.
func (p *planner) destination(g group) string {
	takes := func(peer string) bool {
		return peer != p.Self && p.Peers[peer].Alive && !p.shuns(g, peer)
	}
	for _, r := range g {
		if takes(r.Target) {
			return r.Target
		}
	}
	if p.wanted(g) || g[0].Frozen {
		return ""
	}
	for _, r := range g {
		if mem := p.Memory.get(r.Name); takes(mem.Asker) && p.Now-mem.Asked < asking {
			return mem.Asker
		}
	}
	if !p.Peers[p.Self].Cordoned {
		return ""
	}
	copies := g.copies()
	inSync := slices.DeleteFunc(slices.Clone(copies), func(peer string) bool { return !g.inSync(peer) })
	for _, peer := range slices.Concat(inSync, copies, slices.Sorted(maps.Keys(p.Peers))) {
		refuses := g.any(func(r *Record) bool { return slices.Contains(r.Refusing, peer) })
		if takes(peer) && p.Peers[peer].Ready && !p.Peers[peer].Cordoned && !refuses {
			return peer
		}
	}
	return ""
}

// handOver gives a whole group to another peer, with all that was written: when no pod has it and the other peer has
// its heads, the epoch is sealed, and then the next one is written. It tells whether it has begun an epoch.
//
// A write may take effect long after it has failed. So a sealed epoch is never opened again: to go on here, this peer
// begins another one too, and only one of the two can be written. So it does before a claim that was made of kept data
// leaves: the other peer may have kept a later head of the same epoch, and would refuse this one.
func (p *planner) handOver(g group, to string) bool {
	ended := g.only(p.is(sealed))
	switch leaves := to != "" && !p.wanted(g); {
	case len(ended) > 0 && (!leaves || ended.any(func(r *Record) bool { return r.Unwatched })):
		p.promote(ended, p.planned(ended, p.Self))
		return true
	case !leaves || !p.exact(g) || !p.has(g, to) || p.heard(g, to) > recent:
		return false
	case len(ended) < len(g):
		p.do(p.sealing(g))
		return false
	}
	move := p.planned(g, to)
	move.handedOver = true
	move.event = Event{Reason: "Moved", Message: fmt.Sprintf("The volume has moved from %s to %s; no writes were lost",
		p.Self, to)}
	p.promote(g, move)
	return true
}

func (p *planner) sealing(g group) Action {
	return Action{Kind: Seal, Volumes: g.names(), Epochs: g.epochs(), At: p.Now, Final: true, Ancestors: p.ancestors(g)}
}

// planned is the promotion of a peer that has the last heads of a sealed group.
func (p *planner) planned(g group, to string) promotion {
	move := promotion{to: to, from: each(g, p.head), demoted: true, inSync: []string{p.Self}}
	for _, peer := range g.copies() {
		move.inSync = with(move.inSync, peer, p.has(g, peer) && p.heard(g, peer) < trusted)
	}
	return move
}

// promotion is a new primary for a group.
type promotion struct {
	to       string
	from     []Position // by volume
	sources  []string   // by volume, if it is restored; so is replaced
	replaced []Position
	inSync   []string // other peers that have from
	demoted  bool     // the primary before lives, and becomes a copy
	lossless bool     // see [Epoch]
	event    Event

	handedOver bool // see [Epoch]
}

// promote begins the next epoch of each volume of a group, by one write: see [State.Joint].
func (p *planner) promote(g group, how promotion) {
	records, joint := make([]Record, len(g)), map[string]Promotion{}
	for i, r := range g {
		copies := g.copies()
		if how.demoted && !slices.Contains(copies, r.Primary()) {
			copies = append(copies, r.Primary())
		}
		copies = with(copies, how.to, false)
		next := Promotion{Copies: copies, Epoch: Epoch{
			Number: max(r.Epoch().Number, how.from[i].Epoch) + 1, Primary: how.to, From: how.from[i],
			Lossless: how.lossless, HandedOver: how.handedOver,
		}}
		if how.sources != nil {
			next.Epoch.Source = how.sources[i]
		}
		if how.replaced != nil {
			next.Epoch.Replaced = how.replaced[i]
		}
		for _, peer := range how.inSync {
			gone := slices.Contains(r.Stopped, peer) && peer != r.Primary()
			next.InSync = with(next.InSync, peer, slices.Contains(copies, peer) && !gone)
		}
		before := *r
		if former := p.formerHistory(r); len(former) > 0 {
			before.History = former
		}
		if records[i] = before.Promoted(next); i > 0 {
			joint[r.Name] = next
		}
		if len(g) > 1 || how.sources != nil {
			records[i].Group = g.names()
		}
	}
	if len(joint) > 0 {
		records[0].Joint = joint
	}
	p.write(how.event, records...)
}

// completeJoint writes what follows from a promotion of a group that was cut off, and tells whether there is one.
func (p *planner) completeJoint(g group) bool {
	if !g.any(func(r *Record) bool { return p.joint[r.Name] }) {
		return false
	}
	for _, r := range g {
		if r.Unsaved {
			p.write(Event{}, *r)
		}
	}
	return true
}
