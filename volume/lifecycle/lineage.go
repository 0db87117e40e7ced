package lifecycle

import (
	"maps"
	"slices"
)

// Lineage names the ancestors of a head that other peers may hold. IDs alone do not show descent: a primary that was
// rolled back goes on with later IDs than those of the heads that it has forgotten. A lineage is saved and committed
// with its head, so it is rolled back with it, and passes to the next primary. It is never changed in place.
type Lineage struct {
	// Heads are sorted, and end with the head itself. Nothing is known of snapshots before the first.
	Heads []string `json:"heads"`
	// Acked is the newest ancestor that each peer has had, which Heads leave out; "": none is known.
	Acked map[string]string `json:"acked,omitempty"`
}

// lineageLength bounds [Lineage.Heads], which grow by about two with each restart or move while a copy is away.
const lineageLength = 64

// Extended returns the lineage of a new head, for one of [Action.Ancestors]. That of nil is nil.
func (l *Lineage) Extended(head string) *Lineage {
	if l == nil {
		return nil
	}
	return &Lineage{Heads: append(slices.Clone(l.Heads), head), Acked: l.Acked}
}

// excludes tells whether the head of a peer is known to be no ancestor. It does not judge a later head than its own,
// because a lineage may arrive late.
func (l *Lineage) excludes(peer string, head Position) bool {
	if l == nil || head.Epoch == 0 {
		return false
	}
	i, listed := slices.BinarySearch(l.Heads, head.Snapshot)
	return !listed && i > 0 && i < len(l.Heads) && head.Snapshot > l.Acked[peer]
}

// forgets tells whether the lineage has moved past a peer's head without knowing of that peer, as after a rollback to
// before its copy was placed.
func (l *Lineage) forgets(peer string, head Position) bool {
	if l == nil || head.Epoch == 0 {
		return false
	}
	_, known := l.Acked[peer]
	return !known && head.Snapshot < l.Heads[0]
}

// lineage returns that of the head; nil: it has none, as after a restore or from an earlier version.
func (e Entry) lineage() *Lineage {
	if l := e.Lineage; l != nil && len(l.Heads) > 0 && l.Heads[len(l.Heads)-1] == e.Head.Snapshot {
		return l
	}
	return nil
}

// ancestors returns [Action.Ancestors].
func (p *planner) ancestors(g group) map[string]*Lineage {
	all := map[string]*Lineage{}
	for _, r := range g {
		all[r.Name] = p.prunedLineage(r)
	}
	return all
}

// prunedLineage returns the lineage of a volume's head, without the heads that no peer can hold.
func (p *planner) prunedLineage(r *Record) *Lineage {
	head, mem := p.Local[r.Name].Head.Snapshot, p.Memory.get(r.Name)
	if head == "" {
		return nil
	}
	heads, acked := []string{head}, map[string]string{}
	for _, peer := range r.Copies {
		acked[peer] = ""
	}
	if before := p.Local[r.Name].lineage(); before != nil {
		heads = before.Heads
		maps.Copy(acked, before.Acked)
	}
	for peer, ack := range mem.Acks {
		if ack.Head.Epoch > 0 {
			acked[peer] = ack.Head.Snapshot
		}
	}
	maps.DeleteFunc(acked, func(peer, _ string) bool { _, member := p.Peers[peer]; return p.Synced && !member })
	acked[p.Self] = head

	held := []string{max(heads[0], slices.Min(slices.Collect(maps.Values(acked))))}
	for _, id := range heads {
		if id > held[0] && (id == head || mem.unconfirmed(id)) { // the head may be sent while the next one is taken
			held = append(held, id)
		}
	}
	return &Lineage{Heads: held[max(len(held)+1-lineageLength, 0):], Acked: acked}
}

// provesDescent tells whether only a snapshot would show after a crash that a peer's head is an ancestor. It is the one
// before the head, whose lineage a routine round does not save, and the peer may have caught up to it meanwhile.
func (m Memory) provesDescent(l *Lineage, id string) bool {
	if l == nil || len(l.Heads) < 2 || l.Heads[len(l.Heads)-2] != id {
		return false
	}
	for peer, ack := range m.Acks {
		if l.Acked[peer] < id && (ack.Head.Snapshot == id || ack.firstOffer <= id && id <= ack.lastOffer) {
			return true
		}
	}
	return false
}

// unconfirmed tells whether a peer may have a head, or get it, without this process having its acknowledgement.
func (m Memory) unconfirmed(id string) bool {
	for _, ack := range m.Acks {
		if ack.firstOffer <= id && id <= ack.lastOffer {
			return true
		}
	}
	return m.firstHead == "" || id < m.firstHead || slices.Contains(m.Bases, id)
}
