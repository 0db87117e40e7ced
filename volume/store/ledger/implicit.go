package ledger

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// A write of the ledger is a sixth of what a small round writes. A routine round needs none: the ledger says beforehand
// that the volume's newest snapshot is its head ([Content.Implicit]), so the commit of the snapshot saves the head too.
//
// The heads of a group change together, and its snapshots arrive one by one. So the ledger also says which members
// change in its rounds ([Content.Sets]), and the last of their snapshots saves the heads of all.
//
// That is only for the default pool: another disk can be rolled back without the ledger, which then has to show it.

// moment is the part of a snapshot's ID that it shares with those that were taken with it.
func moment(id string) string { return id[:strings.LastIndex(id, "-")+1] }

// setOf is the value of [Content.Sets] for sorted names.
func setOf(names []string) string {
	if len(names) < 2 {
		return ""
	}
	return strings.Join(names, ",")
}

// marked tells whether some volumes are implicit together, and with no others.
func (c Content) marked(names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !c.Implicit[name] || c.Sets[name] != setOf(names) })
}

// set names the volumes that are implicit together with one, which is among them.
func (c Content) set(name string) []string { return strings.Split(cmp.Or(c.Sets[name], name), ",") }

// unmark ends the implicit heads of a volume's set.
func (c Content) unmark(name string) {
	for _, member := range c.set(name) {
		delete(c.Implicit, member)
		delete(c.Sets, member)
	}
}

// counting are the snapshots of an implicit volume without those of a round that its set has not completed. A member
// that is not found is being discarded.
func (c Content) counting(name string, found map[string]lifecycle.Local) []string {
	return slices.DeleteFunc(slices.Clone(found[name].Snapshots), func(id string) bool {
		return slices.ContainsFunc(c.set(name), func(member string) bool {
			l, is := found[member]
			return is && !slices.ContainsFunc(l.Snapshots, func(other string) bool { return moment(other) == moment(id) })
		})
	})
}

// moved names the volumes to which a commit gives another head, sorted, if that is a routine round; else it is nil.
func moved(c lifecycle.Commit, entry func(name string) lifecycle.Entry) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(c.Heads)) {
		e, head := entry(name), c.Heads[name]
		if head == e.Head {
			continue
		}
		names = append(names, name)
		if !routine(e, head, c.Lineages[name]) || moment(head.Snapshot) != moment(c.Heads[names[0]].Snapshot) {
			return nil
		}
	}
	return names
}

func (c Content) entry(name string) lifecycle.Entry { return c.Entries[name] }

// previous is the head before the last one of a lineage; "": none is known.
func previous(l *lifecycle.Lineage) string {
	if l == nil || len(l.Heads) < 2 {
		return ""
	}
	return l.Heads[len(l.Heads)-2]
}

// keptUp returns a lineage's Acked, with head for the peers that had the previous head.
func keptUp(l *lifecycle.Lineage, head string) map[string]string {
	acked := maps.Clone(l.Acked)
	for peer, id := range acked {
		if id == previous(l) {
			acked[peer] = head
		}
	}
	return acked
}

// routine tells whether a round has moved an entry on by one snapshot, and the same peers have kept up.
func routine(e lifecycle.Entry, head lifecycle.Position, next *lifecycle.Lineage) bool {
	l, last := e.Lineage, e.Head.Snapshot
	if previous(l) == "" || next == nil || head.Epoch != e.Head.Epoch || head.Snapshot <= last {
		return false
	}
	n := len(l.Heads)
	return l.Heads[n-1] == last && slices.Equal(next.Heads, slices.Concat(l.Heads[:n-2], []string{last, head.Snapshot})) &&
		maps.Equal(next.Acked, keptUp(l, last))
}

// rolledForward is an implicit entry after the rounds that were not saved. Their heads have been deleted, but only peers
// that kept up can have one, and all that these have up to the newest snapshot is an ancestor.
func rolledForward(e lifecycle.Entry, snapshots []string) lifecycle.Entry {
	later := slices.DeleteFunc(slices.Clone(snapshots), func(id string) bool { return id <= e.Head.Snapshot })
	if len(later) == 0 {
		return e
	}
	e.Head.Snapshot = later[len(later)-1]
	if l := e.Lineage; previous(l) != "" {
		e.Lineage = &lifecycle.Lineage{Heads: slices.Concat(l.Heads, later), Acked: keptUp(l, e.Head.Snapshot)}
	}
	return e
}

// advance gives implicit entries the heads of a routine round, without a write, and tells whether it has.
func (l *Ledger) advance(c lifecycle.Commit) bool {
	l.changing.Lock()
	defer l.changing.Unlock()
	next := l.Content()
	names := moved(c, next.entry)
	if l.closed || l.unsure || names == nil || !next.marked(names) {
		return false
	}
	next.Entries, l.unsaved = maps.Clone(next.Entries), true
	for _, name := range names {
		e := next.Entries[name]
		e.Head, e.Lineage = c.Heads[name], c.Lineages[name]
		next.Entries[name] = e
	}
	l.set(next)
	return true
}

// Settle saves the heads of some volumes, so that no snapshot which they get afterwards counts by itself. It precedes
// a clone into a copy, and a move to another pool. [Disk.Adopt] has to come first.
func (l *Ledger) Settle(names ...string) error { return l.setImplicit(false, names...) }

// setImplicit makes one set of the volumes, which are sorted then, or else takes them out of theirs.
func (l *Ledger) setImplicit(is bool, names ...string) error {
	l.changing.Lock()
	defer l.changing.Unlock()
	next := l.Content()
	some := slices.ContainsFunc(names, func(name string) bool { return next.Implicit[name] })
	if !l.unsure && (is && next.marked(names) || !is && !some) {
		return nil
	}
	next = next.clone()
	for _, name := range names {
		next.unmark(name)
	}
	for _, name := range names {
		if is {
			next.Implicit[name] = true
		}
		if is && len(names) > 1 {
			next.Sets[name] = setOf(names)
		}
	}
	return l.write(next)
}

// Flush saves the heads of routine rounds, if there were any. Only saved heads show that a store was rolled back without
// its ledger, and an earlier version knows no others. After the last one, every head is saved at once.
func (l *Ledger) Flush(last bool) error {
	l.changing.Lock()
	defer l.changing.Unlock()
	if l.closed = l.closed || last; !l.unsaved {
		return nil
	}
	return l.write(l.Content())
}

// Announceable tells whether a peer may [Disk.Expect] a commit. A sender that announces it has offered it from then on.
func Announceable(c lifecycle.Commit, peer string) bool {
	for _, l := range c.Lineages {
		if previous(l) != "" && l.Acked[peer] == previous(l) {
			return len(c.Began) == 0
		}
	}
	return false
}

// Expectable tells whether a commit is that of a routine round which moves a volume on, and [lifecycle.Accept] would take
// it with its snapshots.
func Expectable(v *lifecycle.View, name string, c lifecycle.Commit) bool {
	names, now := moved(c, func(name string) lifecycle.Entry { return v.Local[name].Entry }), map[string]lifecycle.Position{}
	for member, head := range c.Heads {
		l := v.Local[member]
		later := l.Snapshots[slices.Index(l.Snapshots, l.Head.Snapshot)+1:]
		foreign := slices.ContainsFunc(later, func(id string) bool { return id != head.Snapshot })
		if now[member] = l.Head; foreign || l.Writable || l.Pool != "" && head != l.Head {
			return false
		}
	}
	return Announceable(c, v.Self) && slices.Contains(names, name) && lifecycle.Accept(v, lifecycle.Commit{Heads: now}) == nil
}

// Expect is [Disk.ExpectCommit] for a volume that is in no group, or a snapshot whose commit is not known.
func (d Disk) Expect(name string, expectable bool) error {
	return d.Ledger.setImplicit(expectable, name)
}

// ExpectCommit precedes the receipt of each snapshot of a commit. If that is [Expectable], a crash after the receipt of
// the last one carries it out.
func (d Disk) ExpectCommit(c lifecycle.Commit, expectable bool) error {
	if names := moved(c, d.Ledger.Content().entry); expectable && names != nil {
		return d.Ledger.setImplicit(true, names...)
	}
	return d.Ledger.Settle(slices.Collect(maps.Keys(c.Heads))...)
}
