package lifecycle

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// Elsewhere is that another peer is a volume's primary, and has to be asked for it.
type Elsewhere struct{ Primary string }

func (e *Elsewhere) Error() string { return "it is on " + e.Primary }

// Openable says why a pod of this peer cannot be given a volume's files now; nil: it can.
func Openable(v *View, name string) error {
	p := newPlanner(v)
	if err := p.openable(name); err != nil {
		return err
	}
	return p.journalReady(p.groupOf(name))
}

// openable is [Openable], whether or not the files are served as they should be.
func (p *planner) openable(name string) error {
	g, r := p.groupOf(name), p.record(name)
	switch {
	case r == nil || !r.Made:
		return errors.New("it is being made")
	case r.Ending:
		return errors.New("it is being deleted")
	case g.any(func(r *Record) bool { return r.Restore.Name != "" }):
		return errors.New("it is being restored")
	case r.Primary() != p.Self:
		return &Elsewhere{Primary: r.Primary()}
	case g.any(func(r *Record) bool { return r.Promote != "" }): // until this peer has taken that back, it may still happen
		return errors.New("a copy is being promoted by `rookery volumes promote`")
	case p.Stopping:
		return errors.New("this peer is being stopped")
	case p.Broken:
		return errors.New("this peer's replicated volumes cannot be used")
	case g.any(p.rolledBack):
		return errors.New("its files on this peer are older than a copy. It fails over to that, " +
			"or `rookery status` says what can be done")
	case g.any(p.is(lost)):
		return errors.New("its files on this peer are lost. It fails over to a copy that is in sync; " +
			"if there is none, `rookery status` says what can be done")
	case p.comparing(g):
		return errors.New("it is being compared with its copies")
	case !g.all(p.is(active)) || p.joint[name]:
		return errors.New("its files are being made ready")
	case g.all((*Record).manual):
		return nil
	case len(g) > 1 && !g.all(func(r *Record) bool { return slices.Equal(r.Group, g.names()) }):
		return errors.New("it is not recorded yet which volumes are used together")
	case g.any((*Record).manual): // the others wait with that one, as their group is recorded
		return nil
	}
	return p.recorded(g)
}

// Leasable says why this peer's pods must not get a new lease now; nil: they may. A primary that can neither copy nor
// have that recorded stops writing, so a failover never loses more than the claim allows.
func Leasable(v *View) error {
	p := newPlanner(v)
	for _, g := range p.groups() {
		if g[0].Primary() != p.Self || !g[0].Made || g[0].Local || g.any((*Record).manual) || !p.wanted(g) {
			continue
		}
		if p.comparing(g) && p.unwritten(g) {
			continue // no pod has its files, or gets them
		}
		if user := p.user(g); p.whole(g) || p.Broken && user != nil && user.Running {
			if err := p.recorded(g); err != nil {
				return err
			}
		}
	}
	return nil
}

// LeasableFor is for how long a peer that has been stopped needs no [Leasable], whatever its next process does: copies
// that lack nothing now cannot be outdated sooner. It is 0 if others are still recorded as in sync.
func LeasableFor(v *View) time.Duration {
	if _, unsafe := LeftBehind(v); len(unsafe) > 0 || !v.Stopping || !v.Synced || v.Broken {
		return 0
	}
	return MinMaxLag - margin
}

// recorded is an error if the records of a group call a copy in sync that may not be.
func (p *planner) recorded(g group) error {
	for _, r := range g {
		for _, peer := range r.InSync {
			if p.lag(g, peer) >= p.limit(g) {
				return fmt.Errorf("the copy of volume %s on %s may be outdated, and that is not recorded yet", r.Shown(), peer)
			}
		}
	}
	return nil
}

// Readable says why this peer does not have all of a volume; nil: it has.
func Readable(v *View, name string) error {
	p := newPlanner(v)
	switch r := p.record(name); {
	case r == nil || !r.Made:
		return errors.New("it is being made")
	case p.hasFrozenCopy(r):
	case r.Primary() != p.Self:
		return &Elsewhere{Primary: r.Primary()}
	case !p.whole(group{r}):
		return errors.New("its files on this peer are lost or cannot be used: see `rookery status`")
	}
	return nil
}

// hasFrozenCopy tells whether this peer has a user's snapshot without being its primary. Each copy of one is all of it.
func (p *planner) hasFrozenCopy(r *Record) bool {
	head := p.Local[r.Name].Head.Snapshot
	return r.Frozen && r.Primary() != p.Self && head != "" && head == r.Epoch().From.Snapshot
}

// UserOf names a pod of this peer that keeps a volume here; "": there is none.
func UserOf(v *View, name string) string {
	p := newPlanner(v)
	if pod := p.user(p.groupOf(name)); pod != nil {
		return pod.Name
	}
	return ""
}

// Lags are for how long the copies of this peer's volumes may have lacked what was written, by volume and peer, as far as
// that is known.
func Lags(v *View) map[string]map[string]time.Duration {
	p, all := newPlanner(v), map[string]map[string]time.Duration{}
	for i := range p.records {
		g := group{&p.records[i]}
		if g[0].Primary() != p.Self || !p.whole(g) {
			continue
		}
		all[g[0].Name] = map[string]time.Duration{}
		for _, peer := range g.copies() {
			if lag := p.lag(g, peer); lag != forever {
				all[g[0].Name][peer] = lag
			}
		}
	}
	return all
}

// LeftBehind are the claims that wait for a peer that is being stopped, and those that would go on without what its pods
// write last, because that could not be recorded. Each is [Record.Shown].
func LeftBehind(v *View) (waiting, unsafe []string) {
	p := newPlanner(v)
	for _, g := range p.groups() {
		if g[0].Primary() != p.Self || !g[0].joins() || len(g.copies()) == 0 {
			continue
		}
		inSync := slices.DeleteFunc(g.copies(), func(peer string) bool { return !g.inSync(peer) })
		claims := each(g, func(r *Record) string { return r.Shown() })
		switch {
		case len(inSync) == 0 || g.any((*Record).manual) || g.unprotected():
			waiting = append(waiting, claims...)
		case p.whole(g) && slices.ContainsFunc(inSync, func(peer string) bool { return !p.allowed(g, peer) }):
			unsafe = append(unsafe, claims...)
		}
	}
	return waiting, unsafe
}

// Lost tells whether this peer is a volume's primary, and does not have its data.
func Lost(v *View, name string) bool {
	p := newPlanner(v)
	r := p.record(name)
	return r != nil && r.Made && !r.Local && !r.Ending && r.Primary() == p.Self && !p.Broken && p.role(r) == lost
}
