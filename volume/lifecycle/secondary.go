package lifecycle

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// surplus is for how long a copy is kept that is wanted elsewhere. If the volume comes back, only the difference is sent.
const surplus = 24 * time.Hour

// secondary plans for a group whose primary is another peer.
func (p *planner) secondary(g group) {
	if !p.Synced && !p.Stopping {
		return
	}
	// A peer that is stopped may be the last one that can write. It cannot know what its primary does from now on.
	stopping := p.Stopping && !p.missing(g)
	var changed []Record
	for _, r := range g {
		if p.withdraw(r); r.Frozen || r.Unwatched || p.joint[r.Name] {
			continue
		}
		stopped := stopping && (slices.Contains(r.Copies, p.Self) || slices.Contains(r.Stopped, p.Self))
		good := !stopping && !p.Broken && r.Recent(p.Local[r.Name].Head)
		if stopped != slices.Contains(r.Stopped, p.Self) || !good && slices.Contains(r.InSync, p.Self) {
			next := *r
			next.Stopped, next.InSync = with(r.Stopped, p.Self, stopped), with(r.InSync, p.Self, false)
			next.Mirrors = with(r.Mirrors, p.Self, false)
			changed = append(changed, next)
		}
	}
	p.write(Event{}, changed...)
	if !p.Synced || p.Broken || g.any(func(r *Record) bool { return r.Unwatched && p.Local[r.Name].Head.Epoch > r.Epoch().Number }) {
		return // the primary may have that epoch too, and is about to say so
	}
	if p.leave(g) {
		return
	}
	p.dropSurplus(g, g.only(func(r *Record) bool {
		unwanted := !slices.Contains(r.Copies, p.Self) && r.Target != p.Self && r.Promote != p.Self
		safe := p.Peers[r.Primary()].Alive && len(r.InSync) >= r.Wanted && !g.damaged(r.Primary())
		due := p.Now-p.Memory.get(r.Name).Changed > surplus || p.makesRoom(g, r)
		return (unwanted && safe && due || p.blocksItself(g, r)) && p.Local[r.Name].exists() && !p.needed(r.Name)
	}))
}

// dropSurplus deletes the copies of a group that are due. They get no commit that would show a rollback of the primary,
// so this peer asks for the lineages first.
func (p *planner) dropSurplus(g, due group) {
	if len(due) == 0 {
		return
	}
	report, answered := p.Reports[g[0].Primary()]
	g = g.only(func(r *Record) bool { return p.Local[r.Name].Head.Snapshot != "" })
	diverged := each(g, func(r *Record) bool {
		theirs, head := report.Entries[r.Name], p.Local[r.Name].Head
		later := head.Epoch == theirs.Head.Epoch && head.Snapshot > theirs.Head.Snapshot
		return later || theirs.lineage().excludes(p.Self, head) || theirs.lineage().forgets(p.Self, head)
	})
	switch traced := due.any(func(r *Record) bool { return p.Local[r.Name].lineage() != nil }); {
	case traced && (!answered || g.any(report.predates)):
		p.do(Action{Kind: Ask, Compare: true, Volumes: due.names(), Peer: due[0].Primary()})
	case traced && report.Entries == nil:
	case traced && slices.Contains(diverged, true):
		p.do(Action{Kind: Salvage, Volumes: g.names(), Diverged: diverged, Kept: &Kept{Reason: Diverged, Life: -1},
			Event: p.changesKept()})
	default:
		for _, r := range due {
			p.do(Action{Kind: Discard, Volumes: []string{r.Name}})
		}
	}
}

func (p *planner) changesKept() Event {
	return Event{Reason: "ChangesKept", Warning: true, Message: p.Self + " has writes that the volume lacks since its " +
		"failover, or a rollback of its disk. `rookery volumes kept` lists them"}
}

// leave deals with what this peer has of a branch that a group has left, and tells whether there is something.
// Files become a snapshot; a snapshot from which the volume does not descend is kept for the user, unless it is an
// earlier state of what a restore has replaced: the primary of that time keeps all of it.
func (p *planner) leave(g group) bool {
	if parts := g.only(p.abandoned); len(parts) > 0 {
		if !p.running(g) {
			p.do(Action{Kind: Discard, Volumes: parts.names()})
		}
		return true
	}
	if with := g.only(func(r *Record) bool { return p.Local[r.Name].Files }); len(with) > 0 {
		if !p.running(g) {
			p.do(Action{Kind: Retire, Volumes: with.names(), Epochs: each(with, p.epochOfFiles)})
		}
		return true
	}
	g = g.only(func(r *Record) bool { return !r.Frozen && p.Local[r.Name].Head.Snapshot != "" })
	replaced := func(r *Record) bool {
		head := p.Local[r.Name].Head
		is, _ := r.replaced(head)
		return is && (r.RestoredSince(head.Epoch) || !r.Descends(head)) // else it is only unchanged since an earlier restore
	}
	if g.all(func(r *Record) bool { return replaced(r) || r.Descends(p.Local[r.Name].Head) }) {
		g = g.only(replaced) // as the primary does, so that a restore of a part is kept under one ID
	}
	diverged := each(g, func(r *Record) bool { return !r.Descends(p.Local[r.Name].Head) })
	if !slices.Contains(diverged, true) {
		return false
	}
	a := Action{Kind: Salvage, Volumes: g.names(), Diverged: diverged}
	for i, r := range g {
		switch is, whole := r.replaced(p.Local[r.Name].Head); {
		case !diverged[i]:
		case !is && r.hasAcknowledged(p.Local[r.Name].Head):
			a.Kept = cmp.Or(a.Kept, &Kept{Reason: Unsynced, Life: KeepDeleted})
		case !is:
			a.Kept, a.Event = &Kept{Reason: Diverged, Life: -1}, p.changesKept()
		case a.Kept == nil && whole && g.all(func(r *Record) bool { is, whole := r.replaced(p.Local[r.Name].Head); return whole || !is }):
			a.Kept = &Kept{Reason: Replaced, Life: KeepDiverged}
			if g.any(func(r *Record) bool { return r.replacedUnattended(p.Local[r.Name].Head) }) {
				a.Kept.Life = -1
			}
		}
	}
	p.do(a)
	return true
}

// abandoned tells whether all that this peer has of a volume is from a fill or a seed that has not counted. No pod has
// had this data. Left, it would pass for a copy; kept, for the volume's last changes.
func (p *planner) abandoned(r *Record) bool {
	l := p.Local[r.Name]
	if l.Seeded && l.Head == (Position{Snapshot: l.Seed}) {
		return l.Seed == "" || !slices.ContainsFunc(r.History, func(e Epoch) bool { return e.From.Snapshot == l.Seed })
	}
	return slices.Contains(r.Abandoned, p.Self) && l.Files && l.Head == Position{} && len(l.Snapshots) == 0
}

// epochOfFiles is the one in which what is in this peer's files of a volume was written.
func (p *planner) epochOfFiles(r *Record) int {
	if l := p.Local[r.Name]; l.Writable && l.Head.Epoch < r.Epoch().Number && r.ledBy(p.Self, l.Head.Epoch) {
		return l.Head.Epoch
	}
	return Foreign
}

// Commit makes snapshots that a peer has received its heads, all at once.
type Commit struct {
	Heads map[string]Position `json:"heads"`
	// Began are the sender's [Memory.Began], until the receiver may have got a head from its process. After a
	// refusal they are Heads: this commit is not one that has been overtaken, so a later head is none of the sender's.
	Began map[string]string `json:"began,omitempty"`
	// Lineages are those of Heads, as far as they have one.
	Lineages map[string]*Lineage `json:"lineages,omitempty"`
}

// SetBack is the refusal of a commit whose sender lacks heads that it has sent earlier. The receiver notes that the
// descent of these is [Foreign], so that they are kept.
type SetBack struct{ Volumes []string }

func (e *SetBack) Error() string { return "the copy is newer than the volume, and is about to be kept" }

// Receivable says why this peer takes no snapshots of a volume now; nil: it does.
func Receivable(v *View, name string) error { return newPlanner(v).receivable(name) }

func (p *planner) receivable(name string) error {
	r, l := p.record(name), p.Local[name]
	switch {
	case r == nil || !r.Made:
		return errors.New("this peer has not heard of the volume yet")
	case r.Ending || l.Kept != nil:
		return errors.New("the volume is deleted")
	case p.GivenUp[name]:
		return errGivenUp
	case r.Primary() == p.Self:
		return errors.New("this peer is the volume's primary")
	case l.Files || p.abandoned(r) || !r.Frozen && l.Head.Snapshot != "" && !r.Descends(l.Head):
		return errors.New("this peer has not put aside yet what it had of the volume")
	}
	return nil
}

// Accept says why this peer refuses a commit; nil: it takes it.
func Accept(v *View, c Commit) error {
	p, back := newPlanner(v), &SetBack{}
	for name, head := range c.Heads {
		if err := p.receivable(name); err != nil {
			return err
		}
		r, l := p.record(name), p.Local[name]
		same := l.Head.Epoch == head.Epoch || l.Head.Epoch == 0
		switch began := c.Began[name]; {
		case head.Epoch != r.Epoch().Number:
			return fmt.Errorf("the volume is in epoch %d, not %d", r.Epoch().Number, head.Epoch)
		case !slices.Contains(l.Snapshots, head.Snapshot):
			return fmt.Errorf("this peer does not have snapshot %s", head.Snapshot)
		case c.Lineages[name].excludes(p.Self, l.Head):
			back.Volumes = append(back.Volumes, name)
		case r.Frozen || !same || l.Head.Snapshot == head.Snapshot:
		case began != "" && l.Head.Snapshot > began:
			back.Volumes = append(back.Volumes, name)
		case l.Head.Snapshot > head.Snapshot && l.Head.Epoch != 0 && !r.Unwatched:
			return errors.New("this peer has a later snapshot already")
		}
	}
	if len(back.Volumes) > 0 {
		return back
	}
	return nil
}
