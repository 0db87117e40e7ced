package lifecycle

import (
	"slices"
	"time"
)

// Plan is what a peer has to do next.
func Plan(v *View) []Action {
	p := newPlanner(v)
	for _, g := range p.groups() {
		for _, r := range g {
			p.remember(r)
		}
		switch r := g[0]; {
		case r.Ending:
			p.end(r)
		case r.Local || r.Awaiting:
		case !r.Made:
			p.create(r)
		case r.Primary() == p.Self:
			p.primary(g)
		default:
			p.secondary(g)
		}
		p.confess(g)
	}
	p.unserve()
	p.leftovers()
	return p.actions
}

// Wake is in how long [Plan] may have something else to say of the same view; 0: not before something changes.
func Wake(v *View) (in time.Duration) {
	cramped := slices.ContainsFunc(v.Records, func(r Record) bool { return slices.Contains(r.Cramped, v.Self) })
	if len(v.Local) == 0 && !cramped && len(v.GivenUp) == 0 {
		return 0
	}
	p := newPlanner(v)
	in = time.Minute
	for _, l := range v.Local {
		if l.Kept.GivesWay() {
			in = Every // the disk may get full
		}
	}
	for _, g := range p.groups() {
		if g[0].Primary() != p.Self || !g[0].joins() {
			continue
		}
		if g.restoring() != nil || p.comparing(g) {
			in = 0
		}
		if active := g.only(p.is(active)); len(active) > 0 {
			in = min(in, p.due(active)-p.Now)
		}
		if g.any(p.served) {
			in = min(in, Every) // for [Memories.Confirmed]
		}
		for _, peer := range g.copies() {
			if g.inSync(peer) && !p.has(g, peer) && p.lag(g, peer) > 0 {
				in = 0 // its time is running
			}
		}
	}
	return max(in, time.Second)
}

// create gives a volume its first data, and then its first epoch. Before that no pod gets it.
func (p *planner) create(r *Record) {
	head, from := p.Local[r.Name].Head, p.record(r.Source.Name)
	mine := r.Primary() == p.Self
	if r.Frozen && r.Primary() == "" { // it is taken where its volume is, or was left on a disk
		mine = from != nil && from.Primary() == p.Self || r.Source.Name == "" && head.Snapshot != ""
	}
	switch {
	case !mine || p.Broken:
	case head.Snapshot != "":
		made := *r
		if r.Frozen && from != nil {
			made.Copies, made.Wanted, made.Size, made.Pool = from.Copies, from.Wanted, from.Size, from.Pool
		}
		p.promote(group{&made}, promotion{to: p.Self, from: []Position{head}})
	case r.Source.Name == "" || slices.Contains(p.Local[r.Source.Name].Snapshots, r.Source.Snapshot):
		p.seed(r, r.Source)
	case r.Source.Snapshot != "" || from == nil || from.Primary() != p.Self || !from.Made:
	case p.role(from) == active:
		p.seed(r, r.Source)
	case p.role(from).whole():
		p.seed(r, Source{Name: from.Name, Snapshot: p.Local[from.Name].Head.Snapshot})
	}
}

func (p *planner) seed(r *Record, from Source) {
	p.do(Action{Kind: Seed, Volumes: []string{r.Name}, Source: from, Sizes: []int64{r.Size}, At: p.Now})
}
