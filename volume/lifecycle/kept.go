package lifecycle

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Why data is kept that belongs to no volume.
const (
	Deleted  = "deleted"  // its claim was deleted
	Diverged = "diverged" // its volume went on without it
	Replaced = "replaced" // its volume was restored from other data
	Retained = "retained" // its reclaim policy says so
	Orphaned = "orphaned" // its record went while its peer did not look
	// Unsynced: its synchronous volume has failed over with all of it that programs had synced.
	Unsynced = "unsynced"
)

const (
	// KeepDeleted is for how long the data of a deleted claim is kept, unless the claim said otherwise.
	KeepDeleted = 24 * time.Hour
	// KeepDiverged is for how long replaced data and orphaned copies are kept. What may have acknowledged writes that no
	// person has given up is kept without an end: diverged data, and see [Record.Unattended].
	KeepDiverged = 30 * 24 * time.Hour
)

// Kept says why data is kept that belongs to no volume.
type Kept struct {
	Reason string `json:"reason"`
	// ID is the same for all peers that have the data, and for the volumes of a group.
	ID    string    `json:"id"`
	Of    string    `json:"of"`    // the volume
	Since time.Time `json:"since"` // for people: nothing is decided by it
	// Age counts only the time in which the peer has run, so no clock that is wrong ends it. Life < 0: it has no end.
	Age  time.Duration `json:"age"`
	Life time.Duration `json:"life"`
	// History has the epochs of a deleted volume, up to that of this data. A restore continues it, so that other peers
	// recognize their older replicas as ancestors.
	History []Epoch `json:"history,omitempty"`
	// InSync reports that the data is a replica that was in sync when its volume was deleted, so that its journal is whole.
	InSync bool `json:"inSync,omitempty"`
}

// about is what is to be noted of a volume. What its claim said holds after the claim is gone.
func (p *planner) about(r *Record) About {
	about, before := r.About, p.Local[r.Name].About
	about.Together = strings.Join(r.Group, ",")
	if about.Manifest == "" && before.Manifest != "" {
		about.Manifest, about.KeepDeleted = before.Manifest, before.KeepDeleted
	}
	return about
}

// remember notes beside a volume's data what it is. Data that was kept belongs to the volume again.
func (p *planner) remember(r *Record) {
	l := p.Local[r.Name]
	if len(p.formerHistory(r)) > 0 {
		return // the note would erase that history before the record has it
	}
	if about := p.about(r); p.Synced && !r.Ending && l.exists() && (l.About != about || l.Kept != nil) {
		p.do(Action{Kind: Note, Volumes: []string{r.Name}, About: about})
	}
}

// formerHistory returns the epochs that a restored volume had before its deletion, if this peer has yet to record them.
func (p *planner) formerHistory(r *Record) []Epoch {
	if l := p.Local[r.Name]; l.Kept != nil && r.Made && r.Primary() == p.Self && p.role(r) == ahead {
		return l.Kept.History
	}
	return nil
}

// end keeps what this peer has of a volume that is being deleted. Then the primary lets the record go.
func (p *planner) end(r *Record) {
	l, about := p.Local[r.Name], p.about(r)
	switch {
	case l.exists() && l.Kept == nil:
		kept := &Kept{Reason: Deleted, Life: about.KeepDeleted}
		if about.Retain {
			kept = &Kept{Reason: Retained, Life: -1}
		} else if r.Local && l.Pool != "" && r.Primary() != p.Self { // its disk was moved here, and the claim seemed lost
			kept = &Kept{Reason: Orphaned, Life: -1}
		}
		kept.InSync = slices.Contains(r.InSync, p.Self)
		if r.Descends(l.Head) {
			kept.History = slices.DeleteFunc(slices.Clone(r.History), func(e Epoch) bool { return e.Number > l.Head.Epoch })
		}
		p.do(Action{Kind: Note, Volumes: []string{r.Name}, About: about, Kept: kept})
	case r.Primary() == p.Self && (r.Local || !p.Broken):
		p.do(Action{Kind: Release, Volumes: []string{r.Name}})
	}
}

// leftovers keeps data that has no record, and deletes what was kept for long enough.
func (p *planner) leftovers() {
	if !p.Synced {
		return
	}
	oldest := "" // of what has to make room
	for _, name := range slices.Sorted(maps.Keys(p.Local)) {
		l, r := p.Local[name], p.record(name)
		switch {
		case r != nil && !r.Ending || !l.exists() || p.Broken && !l.About.Local:
		case l.Kept == nil && r == nil:
			p.do(Action{Kind: Note, Volumes: []string{name}, About: l.About, Kept: orphaned(l)})
		case l.Kept == nil || l.Kept.Life < 0 || p.needed(name) || p.unproven(l):
		case l.Kept.Age >= l.Kept.Life:
			p.do(Action{Kind: Discard, Volumes: []string{name}})
		case l.Kept.GivesWay() && l.Pool == "" && (l.About.Local && p.Short.Local || !l.About.Local && p.Short.Replicated):
			if oldest == "" || goesFirst(l, p.Local[oldest]) {
				oldest = name
			}
		case l.Files && l.Writable: // another volume can go on only from a snapshot
			p.do(Action{Kind: Seal, Volumes: []string{name}, Epochs: []int{l.Head.Epoch}, At: p.Now})
		}
	}
	if l, found := p.Local[oldest]; found {
		what := "The data of the deleted claim " + l.About.Claim
		if l.Kept.Reason == Unsynced {
			what = "The data of " + l.About.Claim + " from before a failover, which has no synced write that the volume lacks,"
		}
		p.do(Action{Kind: Discard, Volumes: []string{oldest}, Event: Event{Reason: "KeptDataDeleted", Warning: true,
			Message: fmt.Sprintf("%s was removed early from %s: the disk is nearly full", what, p.Self)}})
	}
}

// GivesWay reports whether the data is deleted early when its disk is nearly full. That applies to the data of deleted claims,
// and to what a synchronous failover leaves on the old primary.
func (k *Kept) GivesWay() bool { return k != nil && (k.Reason == Deleted || k.Reason == Unsynced) }

// goesFirst orders the data that gives way: what failovers have left before deleted claims, and then the oldest.
func goesFirst(a, b Local) bool {
	return cmp.Or(rank(b.Kept.Reason == Unsynced)-rank(a.Kept.Reason == Unsynced), cmp.Compare(b.Kept.Age, a.Kept.Age),
		cmp.Compare(a.Head.Snapshot, b.Head.Snapshot)) < 0
}

// orphaned is how data is kept whose record went while this peer did not look. That was a deletion, or the cluster's
// state was set back. What may be the last of a volume stays.
func orphaned(l Local) *Kept {
	switch about := l.About; {
	case about.Retain:
		return &Kept{Reason: Retained, Life: -1}
	case about.Manifest != "" && about.KeepDeleted == 0 && !l.Files:
		return &Kept{Reason: Deleted}
	case about == About{Local: about.Local} || l.Files:
		return &Kept{Reason: Orphaned, Life: -1}
	}
	return &Kept{Reason: Orphaned, Life: max(l.About.KeepDeleted, KeepDiverged)}
}

// unproven reports whether data is left from a synchronous failover that may not have completed. The new primary has all synced
// writes only after its replay. A replica in sync proves that, and so does data that a later failover has left here.
func (p *planner) unproven(l Local) bool {
	r := p.record(l.Kept.Of)
	if l.Kept.Reason != Unsynced || r == nil || r.Ending || len(r.InSync) > 0 || r.Primary() == p.Self && p.whole(group{r}) {
		return false
	}
	for _, other := range p.Local {
		if k := other.Kept; k != nil && k.Reason == Unsynced && k.Of == l.Kept.Of && other.Head.Snapshot > l.Head.Snapshot {
			return false
		}
	}
	return true
}

// needed tells whether a pod has data of this peer, or a volume is about to begin with it.
func (p *planner) needed(name string) bool {
	if slices.ContainsFunc(p.Pods, func(pod Pod) bool { return pod.Running && slices.Contains(pod.Volumes, name) }) {
		return true // its claim was deleted by force
	}
	for i := range p.records {
		r := &p.records[i]
		mine := r.Primary() == p.Self
		restoring := mine && (r.Epoch().Source == name && !p.role(r).whole() || r.epochSource() == name && p.role(r) == replaying)
		if !r.Ending && (!r.Made && r.Source.Name == name || r.Restore.Name == name || restoring) {
			return true
		}
	}
	return false
}

// Discardable says why kept data cannot be deleted now on a person's word; nil: it can.
func Discardable(v *View, name string) error {
	p := newPlanner(v)
	if r := p.record(name); p.Local[name].Kept == nil || r != nil && !r.Ending || p.needed(name) {
		return fmt.Errorf("the data %s is that of a volume, or is being restored", name)
	}
	return nil
}
