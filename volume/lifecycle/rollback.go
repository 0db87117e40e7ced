package lifecycle

import (
	"slices"
	"time"
)

// A primary cannot see on its own disk that this is an older image of itself. So it compares the data that it finds with
// the copies before it uses or sends any. These times count from [Memory.Found].
const (
	// A pod waits awaitAway for a copy that is away, which gossip may not have found yet, and awaitSilent for one that
	// lives and does not answer. After that it starts, as an island has to.
	awaitAway, awaitSilent = 10 * time.Second, 30 * time.Second
	// awaitPods is how long copies stay in sync although pods may run. Their lease waits meanwhile.
	awaitPods = 3 * time.Second
)

// Compared notes the heads with which a peer has answered a [Sync] that only compares.
func (m Memories) Compared(a Action, heads map[string]Position) {
	for _, name := range a.Volumes {
		mem := m.Of(name)
		if mem.compared == nil {
			mem.compared = map[string]Position{}
		}
		mem.compared[a.Peer] = heads[name]
	}
}

// written tells whether a pod is known to have the files of a volume. A mount counts as running while it still waits.
func (p *planner) written(name string) bool {
	return !p.PodsUnknown && slices.ContainsFunc(p.Pods, func(pod Pod) bool {
		return pod.Running && pod.Name != Mount && slices.Contains(pod.Volumes, name)
	})
}

// unwritten tells whether no pod can have the files of a group.
func (p *planner) unwritten(g group) bool {
	return !p.PodsUnknown && !slices.ContainsFunc(g.names(), p.written)
}

// untouched tells whether this peer has found data of a volume on its disk, and nobody has used that or its group since.
// After a use it has acknowledged writes of its own, and the newer data of a copy is kept instead: see [SetBack].
func (p *planner) untouched(r *Record) bool {
	used := func(name string) bool {
		mem := p.Memory.get(name)
		return mem.opened || mem.Found == 0 && p.written(name) // a pod may still have the disk that a pool had before
	}
	return !r.Frozen && p.Memory.get(r.Name).Began != "" && !used(r.Name) && !slices.ContainsFunc(r.Group, used)
}

// uncompared tells whether a peer has yet to say what it has of a group.
func (p *planner) uncompared(g group, peer string) bool {
	return g.any(func(r *Record) bool {
		mem := p.Memory.get(r.Name)
		_, answered := mem.compared[peer]
		return !answered && !mem.Acks[peer].Offered && p.untouched(r)
	})
}

// sinceFound is for how long this peer has had the disks of a group.
func (p *planner) sinceFound(g group) time.Duration {
	return p.Now - slices.Max(each(g, func(r *Record) time.Duration { return p.Memory.get(r.Name).Found }))
}

// comparing tells whether a group waits for the answer of a copy. It is not opened, snapshotted or sent meanwhile.
func (p *planner) comparing(g group) bool {
	since := p.sinceFound(g)
	return since < awaitSilent && slices.ContainsFunc(g.copies(), func(peer string) bool {
		is, member := p.Peers[peer]
		return member && (is.Alive || since < awaitAway) && p.uncompared(g, peer)
	})
}

// compare asks the peers to which a group is to be sent what they have of it.
func (p *planner) compare(g group, destination string) {
	for _, peer := range with(g.copies(), destination, destination != "") {
		if p.Peers[peer].Alive && p.uncompared(g, peer) {
			p.do(Action{Kind: Sync, Compare: true, Volumes: g.names(), Peer: peer, Urgent: p.Stopping && !p.wanted(g)})
		}
	}
}

// newer are the peers that have a later snapshot of this peer's epoch than its own disk, sorted.
func (p *planner) newer(r *Record) (peers []string) {
	mem := p.Memory.get(r.Name)
	for peer, head := range mem.compared {
		_, member := p.Peers[peer]
		later := head.Epoch == r.Epoch().Number && head.Snapshot > mem.Began
		peers = with(peers, peer, member && later && !mem.Acks[peer].Offered && p.untouched(r))
	}
	return peers
}

func (p *planner) rolledBack(r *Record) bool { return len(p.newer(r)) > 0 }

// Newer names the peers whose copies of a volume are newer than the disk of this peer, its primary. If there are any,
// the volume is [Lost] here.
func Newer(v *View, name string) []string {
	p := newPlanner(v)
	if r := p.record(name); r != nil {
		return p.newer(r)
	}
	return nil
}
