package volumes

import (
	"fmt"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/test/lab/ledger"
)

// walk is a trial that follows a plan.
type walk struct {
	*trial
	figures *figures
	size    int64          // of the claim that has grown last
	judged  int            // how many of the journal's losses are
	lostBy  []ledger.Loss  // those that a fault excuses, which have to be kept
	kept    []labtest.Kept // as listed after the last step

	// Of the step under way:
	first    bool // its first action is
	unsure   bool // a peer has just returned, and may not have caught up
	undo     []undoing
	cordoned []string
	blows    []blow
}

// undoing ends what an action has begun.
type undoing struct {
	peer string // that it brings back, if any
	do   func()
}

// take does a step, undoes it, and checks the promises.
func (w *walk) take(s step) {
	began, since := ledger.Now(), time.Now()
	w.unsure, w.undo, w.cordoned, w.blows = false, nil, nil, nil
	var lost []ledger.Loss
	func() {
		defer func() { lost = w.judge() }() // also if the pod stays away
		for i, a := range s.actions {
			w.first = i == 0
			w.act(a)
			if a.verb == grow { // it takes no time, so a copy since the step began would say nothing of it
				since = time.Now()
			}
		}
		w.heal(s.reverse)
		w.settle(since)
	}()
	w.checkKept(lost)
	w.figures.step(s.kind(), lost, w.journal().LongestPause(began))
}

// heal undoes the actions. Of two peers that are away, the first to return has the time to take the volumes.
func (w *walk) heal(reverse bool) {
	if reverse {
		slices.Reverse(w.undo)
	}
	for len(w.undo) > 0 {
		next, noQuorum := 0, len(w.away) > 1
		if noQuorum {
			next = slices.IndexFunc(w.undo, func(u undoing) bool { return u.peer != "" })
		}
		w.undo[next].do()
		w.undo = slices.Delete(w.undo, next, next+1)
		if noQuorum && !w.isStopped() {
			w.linger(except(w.present()...)[0])
		}
	}
}

// judge returns the step's losses that a fault excuses, and fails the test for the others.
func (w *walk) judge() (excused []ledger.Loss) {
	all := w.audit()
	for _, loss := range all[w.judged:] {
		switch {
		case !slices.ContainsFunc(w.blows, func(b blow) bool { return b.excuses(loss) }):
			w.lost("no primary was lost suddenly, and %s", loss)
		case loss.Span() > bound:
			w.lost("more than the bound of %s: %s", bound, loss)
		default:
			w.say("%s", loss)
			excused = append(excused, loss)
		}
	}
	w.judged = len(all)
	return excused
}

// excuses is whether the blow hit the last writer's peer, or one that the volumes had gone to since.
func (b blow) excuses(loss ledger.Loss) bool {
	return b.peer == loss.Before.Peer || b.wasPrimary && loss.Before.Began < b.at && b.at < loss.After.Began
}

// checkKept wants what was just lost to be listed for both claims, and all that was ever lost to stay.
func (w *walk) checkKept(fresh []ledger.Loss) {
	if w.lostBy = append(w.lostBy, fresh...); len(w.lostBy) == 0 {
		return
	}
	var now []labtest.Kept
	if err := retry(ordinaryGrace, 2*time.Second, func() (err error) {
		if now, err = w.Kept(w.t.Context(), "h1", w.ledger.Namespace); err != nil {
			return nil // no reason to wait
		}
		return w.listed(now, len(fresh) > 0)
	}); err != nil {
		w.lost("%v", err)
	}
	if len(now) == 0 {
		w.lost("records were lost, and `rookery volumes kept` lists nothing")
	}
	w.kept = now
	for _, loss := range w.lostBy {
		if err := w.onDisk(loss); err != nil {
			w.lost("%v", err)
		}
	}
}

func (w *walk) listed(now []labtest.Kept, fresh bool) error {
	has := func(all []labtest.Kept, k labtest.Kept) bool {
		return slices.ContainsFunc(all, func(o labtest.Kept) bool { return o.ID == k.ID && o.Claim == k.Claim })
	}
	for _, k := range w.kept {
		if !has(now, k) {
			return fmt.Errorf("%+v is no longer listed as kept", k)
		}
	}
	if !fresh {
		return nil
	}
	for _, claim := range ledger.Claims() {
		if !slices.ContainsFunc(now, func(k labtest.Kept) bool {
			return k.Claim == w.ledger.Namespace+"/"+claim && k.Reason == "diverged" && !has(w.kept, k)
		}) {
			return fmt.Errorf("what claim %s has just lost is not listed as kept: %+v", claim, now)
		}
	}
	s, err := w.status()
	if err == nil && len(s.Problems) == len(s.Troubles()) {
		err = fmt.Errorf("status does not name the kept changes: %+v", s.Problems)
	}
	return err
}

// onDisk is nil if the last of the lost records is still in both files on some peer.
func (r *trial) onDisk(loss ledger.Loss) error {
	missing := ledger.Claims()
	for _, peer := range append([]string{loss.Before.Peer}, except(loss.Before.Peer)...) {
		names, err := r.FilesWith(r.t.Context(), peer, loss.Last().Line)
		r.must(err)
		missing = slices.DeleteFunc(missing, func(claim string) bool { return slices.Contains(names, claim) })
		if len(missing) == 0 {
			return nil
		}
	}
	return fmt.Errorf("no peer has kept what %v lost: %s", missing, loss)
}
