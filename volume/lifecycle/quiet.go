package lifecycle

import (
	"slices"
	"time"
)

// quietEvery is the time between the snapshots of a group whose journal is short and keeps all replicas up to date. Each snapshot
// costs a btrfs commit on each peer, which writes far more than such a journal.
const quietEvery = 5 * time.Minute

// quiet reports whether the snapshots of a group may be [quietEvery] apart. A journal is confirmed and noted every [Every],
// which is too seldom for a bound below the default.
func (p *planner) quiet(g group) bool {
	limit, copies := p.limit(g), g.copies()
	return g.all(func(r *Record) bool { return p.Journals[r.Name].Short && r.Every == 0 }) &&
		limit >= DefaultMaxLag-margin && len(copies) > 0 && !slices.ContainsFunc(copies, func(peer string) bool {
		return !g.inSync(peer) || !g.mirrored(peer) || !p.mirror(g, peer).Following || p.lag(g, peer) >= limit*2/3
	})
}

// Confirmed records in [Ack.At] how recent each mirror's data is, counting the journal that the mirror has confirmed.
// The journal does not count if the mirror lacks the latest snapshot, or if the volume's next snapshot is overdue.
// Such a mirror eventually falls out of sync, which keeps its journal from growing without bound.
func (m Memories) Confirmed(journals map[string]Journal, now time.Duration) {
	for name, journal := range journals {
		mem := m.get(name)
		if mem.Checked == 0 || now-mem.Checked > quietEvery {
			continue
		}
		for peer, mirror := range journal.Mirrors {
			if ack := mem.Acks[peer]; mirror.Following && ack.Head.Snapshot == mem.Head {
				ack.At = max(ack.At, now-mirror.Lag)
				mem.Acks[peer] = ack
			}
		}
	}
}
