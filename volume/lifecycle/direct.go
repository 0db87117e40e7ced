package lifecycle

import (
	"slices"
	"time"
)

// Direct is the reason why a group that is synchronous by default is used without a journal. Such a group is copied by
// snapshots only, and does not fail over automatically.
type Direct string

const (
	// SolePeer means that no other peer could have a copy.
	SolePeer Direct = "sole peer"
	// NoFUSE means that the primary's machine cannot serve a journal.
	NoFUSE Direct = "no FUSE"
	// Unservable means that the journal of a volume has failed to start.
	Unservable Direct = "unservable"
	// OwnUsers means that a pod has [Pod.Direct] set.
	OwnUsers Direct = "own users"
	// InUse means that pods have had the files since before the group could be synchronous.
	InUse Direct = "in use"
)

// insists reports whether a claim or class of the group asks for synchrony explicitly. Pods are restarted for that, and do
// not start without a journal.
func (g group) insists() bool {
	return g.any(func(r *Record) bool { return r.Synchrony != "" && !r.ByDefault })
}

// unprotected reports whether a failover would lose synced writes that the group's claims have not given up.
func (g group) unprotected() bool { return g.synchrony() != "" && !g.synchronous() }

// otherMachines counts the peers that could have a copy of a group.
func (p *planner) otherMachines(g group) (n int) {
	for name, peer := range p.Peers {
		n += rank(name != g[0].Primary() && !peer.Witness)
	}
	return n
}

// obstacle returns why no volume of a group that is synchronous by default gets a journal on this peer, or "". A group
// without pods needs no journal to be synchronous, and pods that have one keep it.
func (p *planner) obstacle(g group) Direct {
	switch {
	case g.synchrony() == "" || g.insists():
	case p.otherMachines(g) == 0:
		return SolePeer
	case !p.wanted(g) || p.hasJournaledPod(g):
	case p.NoFUSE:
		return NoFUSE
	case g.any(p.unservable):
		return Unservable
	case slices.ContainsFunc(p.Pods, func(pod Pod) bool { return pod.Direct && slices.ContainsFunc(pod.Volumes, g.has) }):
		return OwnUsers
	}
	return ""
}

// hasJournaledPod reports whether a running pod uses a journal mount of the group. While the running pods are not known,
// any such mount counts as used.
func (p *planner) hasJournaledPod(g group) bool {
	served := g.only(p.served)
	return len(served) > 0 && (p.PodsUnknown || slices.ContainsFunc(p.Pods, func(pod Pod) bool {
		return pod.Running && !pod.GivesWay() && slices.ContainsFunc(pod.Volumes, served.has)
	}))
}

// retryServe is how long pods get the files directly after a journal has failed to start.
const retryServe = time.Minute

func (p *planner) unservable(r *Record) bool {
	failed := p.Memory.get(r.Name).Unservable
	return failed != 0 && !p.served(r) && (p.Now-failed < retryServe || p.written(r.Name))
}

// switched reports whether a volume has begun to use a journal.
func (p *planner) switched(r *Record) bool { return r.Synchronous != "" || p.served(r) }

// held reports whether a pod may have the files of a volume.
func (p *planner) held(r *Record) bool { return p.PodsUnknown || p.written(r.Name) }

// journaled returns the volumes of a group whose files this peer gives out only through a journal. The group is
// synchronous only if that is all of them.
//
// By default each volume switches when no pod has it, so nothing is restarted. A group that insists switches at once,
// unless a live folder is exposed: its pods would be restarted, and then wait for whichever program has a file open.
func (p *planner) journaled(g group) group {
	switch {
	case g.synchrony() == "" || p.obstacle(g) != "":
		return nil
	case !g.insists():
		return g.only(func(r *Record) bool { return p.switched(r) || !p.held(r) && !slices.Contains(p.Occupied, r.Name) })
	case !g.any(p.switched) && g.any(p.held) && slices.ContainsFunc(p.Exposed, g.has):
		return nil
	}
	return g
}

// Journaled returns the volumes whose files this peer gives out only through a journal.
func Journaled(v *View) (names []string) {
	p := newPlanner(v)
	for _, g := range p.groups() {
		if g[0].Primary() == v.Self && g[0].joins() {
			names = append(names, p.journaled(g).names()...)
		}
	}
	return names
}

// WantsJournal reports whether the live folder of a volume should be bound through a journal.
func WantsJournal(v *View, name string) bool {
	p := newPlanner(v)
	g, r := p.groupOf(name), p.record(name)
	return g.insists() || g.synchrony() != "" && p.obstacle(g) == "" && (p.switched(r) || !p.held(r))
}

// WhyDirect returns why the group of a volume of this peer is not synchronous although that is its default, or "".
func WhyDirect(v *View, name string) Direct {
	p := newPlanner(v)
	g := p.groupOf(name)
	if g.synchrony() == "" || g.insists() || len(p.journaled(g)) == len(g) {
		return ""
	} else if why := p.obstacle(g); why != "" {
		return why
	}
	return InUse
}
