package volumes

import (
	"time"

	"github.com/rundigitalplatform/rookery/test/internal/halfdead"
	"github.com/rundigitalplatform/rookery/test/lab/ledger"
)

// impair breaks a part of a peer, and wants the client to be answered while that lasts.
func (w *walk) impair(a action, peer string, isPrimary bool) {
	w.anyMoment(a)
	at := halfdead.Target{Lab: w.Lab, Host: peer, Other: except(peer)[int(a.luck*2)]}
	w.say("%s on %s (a link: to %s)", a.verb, peer, at.Other)
	w.blows = append(w.blows, blow{peer: peer, at: ledger.Now(), wasPrimary: isPrimary})
	if a.fault.IsLink() { // either end may have to give way
		w.blows = append(w.blows, blow{peer: at.Other, at: ledger.Now()})
	}
	w.mu.Lock()
	w.away[peer] = a.verb
	w.mu.Unlock()
	w.must(w.ledger.ExcuseRefusals(isPrimary && a.fault.RefusesWrites()))
	began := time.Now()
	w.must(a.fault.Inject(w.t.Context(), at))
	w.undo = append(w.undo, undoing{peer: peer, do: func() {
		w.say("cure %s", peer)
		w.must(a.fault.Cure(w.t.Context(), at))
		w.awaitBack(peer)
		w.must(w.ledger.ExcuseRefusals(false))
	}})
	time.Sleep(halfdead.Onset)
	if err := retry(patience, time.Second, func() error { return w.client.Steady(halfdead.Steady) }); err != nil {
		w.violated("%s: %v", a, err)
	} else if since, err := w.client.Streak(); err == nil && since.After(began) {
		w.say("the client is answered after %.1f s", since.Sub(began).Seconds())
		w.figures.failover(a.String(), since.Sub(began))
	}
}

// outage is for how long the client has failed while the ledger was to run.
func (r *trial) outage() time.Duration {
	if r.client == nil {
		return 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	since, err := r.client.Streak()
	if err == nil || r.stopped {
		return 0
	}
	return min(time.Since(since), time.Since(r.scaled))
}

// checkOutage is the oracle from outside: whenever the client has failed for a minute, `status --check` fails on every
// peer that is present, and not just for kept changes.
func (r *trial) checkOutage() {
	for _, peer := range r.present() {
		if r.outage() < time.Minute {
			return
		}
		_, failed := r.Run(r.t.Context(), peer, "rookery", "status", "--check")
		s, err := r.Status(r.t.Context(), peer)
		if (failed == nil || err == nil && len(s.Troubles()) == 0) && r.outage() >= time.Minute {
			r.violated("the client has failed for a minute, and `status --check` on %s finds nothing wrong", peer)
		}
	}
}
