package lifecycle

import (
	"slices"
	"time"
)

// role is how the data that a volume's primary has relates to the record.
type role int

const (
	active    role = iota // pods may write to the files
	pending               // the head is what the epoch begins with, and nobody has written yet
	sealed                // the head is the last one of the epoch
	replaying             // as pending, but the epoch begins with the journal that follows the head too
	adopted               // the files are of a version without epochs, or from a backup
	ahead                 // the data is of a later epoch: the cluster's state was set back, or the volume was deleted
	stale                 // the data is of a branch that the volume has left
	lost                  // there is none that the epoch could go on with
)

// whole tells whether the primary has all of the volume.
func (r role) whole() bool { return r <= sealed }

func (p *planner) role(r *Record) role {
	l, e := p.Local[r.Name], r.Epoch()
	head := l.Head
	switch {
	case l.Files && head == Position{}:
		return adopted
	case r.Frozen && head.Snapshot == e.From.Snapshot && head.Snapshot != "":
		return pending
	case r.Frozen || !l.Files && head.Snapshot == "":
		return lost
	case head.Epoch > e.Number:
		return ahead
	case p.rolledBack(r):
		return lost
	case head.Epoch == e.Number && l.Writable && l.Files:
		return active
	case l.Writable && !l.Files && head.Epoch == e.Number:
		return lost
	case head.Epoch == e.Number:
		return sealed
	case p.unreplayed(r) != "":
		return replaying
	case e.begins(head) && !(l.Writable && l.Files && e.Source != ""):
		return pending
	case r.Unwatched && !l.Files && head.Epoch != Foreign:
		return pending // an earlier version has chosen this peer for its newest copy
	case l.Files || !r.Descends(head):
		return stale
	}
	return lost
}

// unreplayed names the data whose journal belongs to the beginning of a volume's epoch, and has not been replayed yet. That
// is the volume itself, or the kept replica from which it was restored or cloned. It returns "" if there is none.
func (p *planner) unreplayed(r *Record) string {
	l, e := p.Local[r.Name], r.Epoch()
	source := p.Local[r.epochSource()]
	switch {
	case l.Head.Epoch >= e.Number || !e.begins(l.Head):
		return ""
	case source.Kept != nil && source.Changes && source.Head.Snapshot == l.Head.Snapshot && !(l.Writable && l.Files):
		return r.epochSource()
	case l.Changes && !r.RestoredSince(l.Head.Epoch):
		return r.Name
	}
	return ""
}

// epochSource names the other data with which a volume's epoch begins; "": the epoch continues the one before.
func (r *Record) epochSource() string {
	if e := r.Epoch(); e.Source != "" || e.Number > 1 {
		return e.Source
	}
	return r.Source.Name
}

// begins tells whether a head is what an epoch begins with. The primary before may have sent a later one meanwhile.
func (e Epoch) begins(head Position) bool {
	return head.Snapshot == e.From.Snapshot || e.Source == "" && head.Epoch == e.From.Epoch && head.Snapshot > e.From.Snapshot
}

func (p *planner) is(want role) func(*Record) bool {
	return func(r *Record) bool { return p.role(r) == want }
}

func (p *planner) whole(g group) bool {
	return !p.Broken && g.all(func(r *Record) bool { return p.role(r).whole() })
}

// primary plans for a group whose primary is this peer.
func (p *planner) primary(g group) {
	switch {
	case p.completeJoint(g):
	case p.whole(g) && p.comparing(g):
		p.tend(g)
		p.compare(g, "")
	case p.restorable(g) && p.restore(g):
	case p.whole(g):
		to := p.destination(g)
		if !p.handOver(g, to) {
			p.tend(g)
		}
		p.activate(g)
		p.serve(g)
		p.snapshot(g)
		p.compare(g, to)
		p.sync(g, to)
		for _, r := range g {
			p.upkeep(r)
		}
	default:
		p.mend(g)
	}
}

// unchangedByRestore tells whether a volume goes back to the very snapshot that it has. It is kept with the others of
// its group all the same, since their kept data is of one moment only with it.
func (p *planner) unchangedByRestore(r *Record) bool {
	e, head := r.Epoch(), p.Local[r.Name].Head
	return p.role(r) == pending && e.Source != "" && head == e.Replaced
}

// mend gets a group going of which the primary does not have all, or does not know it yet.
func (p *planner) mend(g group) {
	if p.Broken {
		if user := p.user(g); user != nil && user.Running {
			p.tend(g) // it writes, and nothing is copied
		} else if p.ordered(g) {
			p.failOver(g)
		}
		return
	}
	switch old, later, other := g.only(p.is(adopted)), g.only(p.is(ahead)), g.only(p.is(stale)); {
	case len(old) > 0:
		p.do(p.activation(old))
	case g.any(p.is(replaying)):
		p.do(p.activation(g.only(func(r *Record) bool { return p.role(r) == replaying || p.role(r) == pending })))
	case !p.Synced:
	case len(later) > 0:
		p.promote(later, promotion{to: p.Self, from: each(later, func(r *Record) Position { return p.Local[r.Name].Head })})
	case len(other) > 0:
		p.leave(g.only(func(r *Record) bool { return p.role(r) == stale || p.unchangedByRestore(r) }))
	default:
		if g.any(p.rolledBack) {
			p.compare(g, "")
		}
		for _, r := range g.only(p.is(lost)) {
			e := r.Epoch()
			unbegun := p.Local[r.Name].Head.Epoch < e.Number && !p.rolledBack(r)
			if unbegun && slices.Contains(p.Local[e.Source].Snapshots, e.From.Snapshot) {
				p.do(Action{Kind: Seed, Volumes: []string{r.Name}, Source: Source{Name: e.Source, Snapshot: e.From.Snapshot},
					Sizes: []int64{r.Size}, Compare: true, At: p.Now})
				return
			}
		}
		// A primary without a lease may have written on while it could not have its copies recorded as outdated.
		stays := g.any((*Record).manual) || g.unprotected() || p.unplugged(g) && p.awaits(g) > 0
		if !p.running(g) && (p.ordered(g) || !stays) {
			p.failOver(g)
		}
	}
}

// activate makes files for a pod that waits for them. Until there is one, a volume that has come stays a snapshot.
func (p *planner) activate(g group) {
	waiting := g.only(p.is(pending))
	hasFiles := waiting.any(func(r *Record) bool { return p.Local[r.Name].Files })
	if len(waiting) > 0 && (hasFiles || p.user(g) != nil && !p.Stopping) {
		p.do(p.activation(waiting))
	}
}

func (p *planner) activation(g group) Action {
	a := Action{Kind: Activate, Volumes: g.names(), Epochs: g.epochs(), At: p.Now}
	a.Sizes = each(g, func(r *Record) int64 { return r.Size })
	if g.any(p.is(replaying)) {
		a.Replay = each(g, p.unreplayed)
	}
	if !g.any(func(r *Record) bool { return r.Unwatched }) {
		a.InSync = slices.DeleteFunc(g.copies(), func(peer string) bool { return !g.inSync(peer) })
	}
	return a
}

// lastBase is for how long the snapshot is kept with which an epoch began. The primary before may return, and then needs
// only the difference from it.
const lastBase = 24 * time.Hour

// upkeep gives the files their size, and deletes snapshots that nobody needs.
func (p *planner) upkeep(r *Record) {
	l, mem := p.Local[r.Name], p.Memory.get(r.Name)
	if p.role(r) == active && mem.Size != r.Size {
		p.do(Action{Kind: Resize, Volumes: []string{r.Name}, Sizes: []int64{r.Size}})
	}
	silent := slices.ContainsFunc(r.Copies, func(peer string) bool { return mem.Acks[peer].Head.Epoch == 0 })
	yields := p.role(r) == active &&
		!slices.ContainsFunc(r.Copies, func(peer string) bool { return r.Receives(p.View, peer) && mem.Acks[peer].Head.Epoch == 0 })
	var unused []string
	for _, id := range l.Snapshots {
		switch {
		case id == l.Head.Snapshot || l.Head.Snapshot == "" || slices.Contains(mem.Bases, id):
		case yields && slices.Contains(p.Squeezed[r.Name], id):
			unused = append(unused, id)
		case id == r.Epoch().From.Snapshot && p.Now-mem.Changed < lastBase:
		case silent && id <= mem.Began: // a copy may have it from the process before
		case mem.provesDescent(l.lineage(), id):
		default:
			unused = append(unused, id)
		}
	}
	if len(unused) > 0 {
		p.do(Action{Kind: Prune, Volumes: []string{r.Name}, Snapshots: unused})
	}
}
