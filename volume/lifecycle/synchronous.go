package lifecycle

import (
	"errors"
	"slices"
	"time"
)

// Synchrony says whether a volume's copy has a write before that is acknowledged; "": it does not.
// docs/design/synchronous.md has the argument.
type Synchrony string

const (
	// Synchronous volumes go on alone when it is recorded that their copy may not take over.
	Synchronous Synchrony = "true"
	// Strict volumes acknowledge nothing without a copy that is in sync.
	Strict Synchrony = "strict"
)

// Stricter reports whether s promises more than other.
func (s Synchrony) Stricter(other Synchrony) bool { return s != other && (s == Strict || other == "") }

// Journaling is the name of the [Pod] that stands for a [Journal]. It counts as running until that has ended.
const Journaling = "(its journal)"

// Journal is the mount through which all writes to a volume go, and how its peers receive them.
type Journal struct {
	Path    string
	Mirrors map[string]Mirror
	// Long: so much was written since the last snapshot that the next one is due. It takes the mirrors' room, and the
	// time of a failover.
	Long bool
	// Short reports that a replay would be quick, so that the next snapshot can wait.
	Short bool
}

// Mirror is a peer that gets a journal, or is waited for.
type Mirror struct {
	// Connected: it waits for the next snapshot, with which its journal begins.
	Connected bool
	// Following: it has that snapshot or a later one, and gets the changes.
	Following bool
	// Exact: it has every acknowledged write. Optional: the next one would go on without it if the daemon ended.
	Exact, Optional bool
	// Stalled: a write has waited for it for too long.
	Stalled bool
	// Lag is the age of the oldest change, synced or not, that a following peer has not confirmed; 0: there is none.
	Lag time.Duration
}

// Lenient tells whether the primary of a synchronous volume goes on without a copy that it cannot reach, and may not have
// recorded that.
func (r *Record) Lenient() bool { return r.Synchronous == Synchronous && r.manual() }

// synchrony is the strictest that one of the volumes asks for. It holds for all, since they are of one moment.
func (g group) synchrony() (most Synchrony) {
	for _, r := range g {
		if !r.Frozen && !r.Local && r.Synchrony.Stricter(most) {
			most = r.Synchrony
		}
	}
	return most
}

// synchronous tells whether the copies that are in sync have every acknowledged write of a group.
func (g group) synchronous() bool { return g.all(func(r *Record) bool { return r.Synchronous != "" }) }

func (p *planner) served(r *Record) bool {
	_, is := p.Journals[r.Name]
	return is
}

// bypassed tells whether somebody may have a volume's files other than through its journal.
func (p *planner) bypassed(r *Record) bool { return !p.served(r) && p.running(group{r}) }

// enforces reports whether a group is to be recorded as synchronous. Until then it is copied as any other.
func (p *planner) enforces(g group) bool {
	return len(p.journaled(g)) == len(g) && g.all(func(r *Record) bool { return r.Synchronous != "" || !p.bypassed(r) })
}

// journalReady returns why the files of a group are not served as its claims ask, or nil.
func (p *planner) journalReady(g group) error {
	switch journaled := p.journaled(g); {
	case journaled.any(p.bypassed):
		return errors.New("it is synchronous, and waits for the pods and programs that have its files from before")
	case !journaled.all(p.served):
		return errors.New("its journal is being started")
	case p.obstacle(g) == OwnUsers && g.any(p.served):
		return errors.New("its journal is being ended for a pod with hostUsers: false")
	case p.PodsUnknown && g.unprotected() && p.obstacle(g) == "" && p.starting(g):
		return errors.New("it is not known yet which pods have its files")
	case g.any((*Record).manual): // no copy is promoted by itself, and there may be no quorum
	case g.any(func(r *Record) bool { return (len(journaled) == len(g)) != (r.Synchronous != "") }):
		return errors.New("it is not recorded yet whether it is synchronous")
	}
	return nil
}

// starting reports whether somebody asks for the files of a group just now.
func (p *planner) starting(g group) bool {
	return slices.ContainsFunc(p.Pods, func(pod Pod) bool { return pod.Name == Starting && slices.ContainsFunc(pod.Volumes, g.has) })
}

// serve starts the journals of a group for whoever is about to get its files.
func (p *planner) serve(g group) {
	if !p.starting(g) && !g.any(p.served) {
		return
	}
	missing := p.journaled(g).only(func(r *Record) bool { return !p.served(r) })
	if len(missing) > 0 && !missing.any(p.bypassed) && p.awaited(g) {
		p.do(Action{Kind: Serve, Volumes: missing.names()})
	}
}

// awaited reports whether a pod has a group or waits for it, and could open it but for its journal.
func (p *planner) awaited(g group) bool {
	return p.openable(g[0].Name) == nil &&
		slices.ContainsFunc(p.Pods, func(pod Pod) bool { return pod.Name != Journaling && slices.ContainsFunc(pod.Volumes, g.has) })
}

// unserve ends the journals that nobody uses or is about to, whatever has become of their volumes.
func (p *planner) unserve() {
	runs := func(uses func(name string) bool) bool {
		return slices.ContainsFunc(p.Pods, func(pod Pod) bool {
			return pod.Running && pod.Name != Journaling && slices.ContainsFunc(pod.Volumes, uses)
		})
	}
	needed := map[string]bool{} // by volume, so that each group is judged once
	for _, journal := range p.Pods {
		if journal.Name != Journaling || p.PodsUnknown {
			continue
		}
		name := journal.Volumes[0]
		if _, judged := needed[name]; !judged {
			g := p.groupOf(name)
			needs := len(p.journaled(g)) > 0 && (runs(g.has) || p.awaited(g))
			for _, r := range g {
				needed[r.Name] = needs
			}
		}
		if !needed[name] && !runs(func(other string) bool { return other == name }) {
			p.do(Action{Kind: Unserve, Volumes: []string{name}})
		}
	}
}

// hasAcknowledged tells whether a volume has every write that was acknowledged in the epoch of a position. A later
// epoch may have gone back to a copy from before the failover.
func (r *Record) hasAcknowledged(p Position) (has bool) {
	for _, e := range r.History {
		if e.Number > p.Epoch && e.From.Epoch <= p.Epoch {
			has = e.Lossless && (has || e.Number == p.Epoch+1)
		}
	}
	return has
}

// replaceable tells whether a synchronous group gets another copy at once for that of a peer that is dead, shut down
// or refuses it: until it has one, it acknowledges writes alone or not at all. For a dead peer, one that has lacked room is tried.
func (p *planner) replaceable(g group, peer string) bool {
	dead := p.Peers[peer].Dead && !p.Peers[peer].Restarting
	if g.synchrony() == "" || !dead && (!g.refusedBy(peer) || g.inSync(peer)) {
		return false
	}
	able := 0
	for name, other := range p.Peers {
		suits := dead && !p.unsuited(g, name) || !p.avoids(g, name) && !g.refusedBy(name)
		able += rank(other.Ready && name != g[0].Primary() && suits)
	}
	return able >= g.wanted()
}

// withRivals keeps all copies of a synchronous group listed until a wanted one is in sync. A peer that was replaced may be
// back and have caught up long before a whole copy is made.
func (p *planner) withRivals(g group, want []string) []string {
	if g.synchrony() == "" || slices.ContainsFunc(want, g.inSync) {
		return want
	}
	for _, name := range g.copies() {
		if peer, member := p.Peers[name]; member && !peer.Absent && !slices.Contains(want, name) {
			want = append(want, name)
		}
	}
	return want
}

// refusedBy tells whether a group is synchronous, and cannot be sent to a peer.
func (g group) refusedBy(peer string) bool {
	return g.synchrony() != "" && g.any(func(r *Record) bool { return slices.Contains(r.Refusing, peer) })
}
