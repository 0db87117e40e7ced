package lifecycle

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

const (
	// A store needs leastHeadroom to work at all. mostHeadroom is added for primaries: what their pods write while a copy
	// moves away. Sizes of claims are no reservations, and may add up to more than a disk.
	leastHeadroom, mostHeadroom = 32 << 20, 256 << 20
	// crampedFor is for how long a peer is given no copy of a volume that it had no room for.
	crampedFor = 10 * time.Minute
	// handedOver is how long after its last commit a copy is surely not the destination of a handover.
	handedOver = 30 * time.Second
)

// Headroom is how many bytes copies leave free on a peer.
func Headroom(records []Record, peer string) int64 {
	primaries := int64(0)
	for i := range records {
		if r := &records[i]; r.Primary() == peer && !r.Local && !r.Frozen && !r.Ending {
			primaries += min(cmp.Or(r.Size, mostHeadroom), mostHeadroom)
		}
	}
	return leastHeadroom + min(primaries, mostHeadroom)
}

// lacksRoom tells whether this peer is among a volume's [State.Cramped].
func (p *planner) lacksRoom(r *Record) bool {
	l, refused := p.Local[r.Name], p.Memory.get(r.Name).NoRoom
	return r.Primary() != p.Self && (p.Crowded && l.Pool == "" && l.exists() || refused > 0 && p.Now-refused < crampedFor)
}

func (g group) cramped(peer string) bool {
	return g.any(func(r *Record) bool { return slices.Contains(r.Cramped, peer) })
}

// avoids tells whether a group's copy is better on another peer: this one lacks room, a working store or the pool.
func (p *planner) avoids(g group, peer string) bool {
	return g.cramped(peer) || p.unsuited(g, peer) || g.any(func(r *Record) bool { return slices.Contains(r.Storeless, peer) })
}

// withCramped adds avoided peers to those that are to have copies. One keeps its copy until the others are complete, and
// while that may be needed to mend the primary. If there are too few others, one that has the pool is tried all the same.
func (p *planner) withCramped(g group, want []string) []string {
	complete := slices.DeleteFunc(among(want, p.undamaged(g)), func(peer string) bool { return !g.inSync(peer) })
	needed := len(complete) < g.wanted() || g.damaged(g[0].Primary())
	for _, name := range g.copies() {
		if peer, member := p.Peers[name]; needed && member && !peer.Absent && p.avoids(g, name) {
			want = append(want, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.Peers)) {
		if len(want) < g.wanted() && p.Peers[name].Ready && name != g[0].Primary() && !slices.Contains(want, name) &&
			!p.unsuited(g, name) {
			want = append(want, name)
		}
	}
	return want
}

// makesRoom tells whether a copy that is wanted elsewhere is deleted before its time, to make room.
func (p *planner) makesRoom(g group, r *Record) bool {
	return !r.Frozen && !r.Unwatched && p.lacksRoom(r) && !p.wanted(g) && p.Now-p.Memory.get(r.Name).Changed > handedOver &&
		len(among(r.InSync, p.undamaged(g))) >= r.Wanted
}

// blocksItself tells whether an outdated copy is deleted, so that it can be sent again. Its primary has given up their
// common base for its writers, and no other peer has been found for it.
func (p *planner) blocksItself(g group, r *Record) bool {
	mem := p.Memory.get(r.Name)
	offered := mem.blocked != 0 && mem.NoRoom-mem.blocked > handedOver && p.Now-mem.NoRoom < handedOver
	return offered && !r.Frozen && !r.Unwatched && p.Local[r.Name].lineage() != nil && !slices.Contains(r.InSync, p.Self) &&
		r.Promote == "" && len(r.Copies) <= r.Wanted && p.Peers[r.Primary()].Alive && !g.damaged(r.Primary())
}

// Receives tells whether a peer takes the snapshots of a volume, so that they do not pile up on its primary.
func (r *Record) Receives(v *View, peer string) bool {
	return v.Peers[peer].Alive && !slices.Contains(r.Refusing, peer)
}

// Dispensable says why this peer cannot delete its data of a snapshot while that has a record; nil: it can.
func Dispensable(v *View, name string) error {
	p := newPlanner(v)
	if r := p.record(name); r == nil || !r.Frozen || p.needed(name) {
		return fmt.Errorf("the data %s is no snapshot, or is being restored", name)
	}
	return nil
}
