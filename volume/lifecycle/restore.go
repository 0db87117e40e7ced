package lifecycle

import (
	"slices"
	"strings"
)

// restoring are the volumes of a group that are to go on from the kept data of one peer. There are none until all that are
// restored together have been asked to.
func (g group) restoring() group {
	i := slices.IndexFunc(g, func(r *Record) bool { return r.Restore.Name != "" })
	if i < 0 {
		return nil
	}
	together := strings.Split(g[i].Restore.With, ",")
	if g.any(func(r *Record) bool { return slices.Contains(together, r.Name) && r.Restore.Name == "" }) {
		return nil
	}
	return g.only(func(r *Record) bool { return r.Restore.Name != "" && r.Restore.Peer == g[i].Restore.Peer })
}

// restorable tells whether volumes of a group are to go on from kept data, and its peer lives.
func (p *planner) restorable(g group) bool {
	some := g.restoring()
	return len(some) > 0 && p.Peers[some[0].Restore.Peer].Alive
}

// restore has volumes of this peer go on from kept data, and tells whether it is time for that. What they have until then
// is kept in turn: it is sealed, and sent to the copies first, so that they all keep the same.
func (p *planner) restore(all group) bool {
	g := all.restoring()
	behind := func(peer string) bool { return p.Peers[peer].Alive && all.inSync(peer) && !p.has(all, peer) }
	switch {
	case p.running(all) || !p.Synced:
		return false
	case !p.whole(all):
		p.promoteRestored(g, nil)
	case !all.all(p.is(sealed)):
		p.do(p.sealing(all))
	case slices.ContainsFunc(all.copies(), behind) && p.Now-p.Memory.get(all[0].Name).Checked < Every:
		p.sync(all, "")
	default:
		p.promoteRestored(g, each(g, p.head))
	}
	return true
}

// promoteRestored begins an epoch with kept data. replaced are the last heads before; nil: they are not known.
func (p *planner) promoteRestored(g group, replaced []Position) {
	p.promote(g, promotion{
		to: g[0].Restore.Peer, demoted: p.Peers[g[0].Primary()].Alive, replaced: replaced,
		from:    each(g, func(r *Record) Position { return Position{Snapshot: r.Restore.Snapshot} }),
		sources: each(g, func(r *Record) string { return r.Restore.Name }),
		event: Event{Reason: "Restored", Message: "The volume was restored from kept data. " +
			"Its previous contents are kept: `rookery volumes kept`"},
	})
}
