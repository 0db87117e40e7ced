package volumes

import (
	"fmt"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/test/lab/ledger"
)

// blow is a sudden fault, which may excuse a loss.
type blow struct {
	peer       string
	at         time.Duration
	wasPrimary bool
}

// undisturbed is whether all peers are there and take pods. Only then is it known what an action has to bring about;
// else a volume may have nowhere to go.
func (w *walk) undisturbed() bool { return len(w.away) == 0 && len(w.cordoned) == 0 && !w.unsure }

// act does an action, waits for what it brings about, and notes how it is undone.
func (w *walk) act(a action) {
	peer, isPrimary := w.resolve(a.role)
	switch hasQuorum := len(w.away) < 2; {
	case !hasQuorum:
		w.say("no quorum for: %s", a)
	case a.fault != nil:
		w.impair(a, peer, isPrimary)
	case a.verb == move:
		w.move(a, peer)
	case a.verb == grow:
		w.grow(a)
	case a.verb == scale:
		w.expect(w.stop(w.allowance()))
		w.undo = append(w.undo, undoing{do: func() { w.scale(1) }})
	case a.verb == drain:
		w.drain(peer)
	case a.verb == restart:
		w.takeAway(down, peer)
		w.bringBack(peer)
		w.unsure = true
	case a.verb == blackout:
		w.blackout(a, peer)
	case a.verb == outdate:
		w.outdate()
	default:
		w.lose(a, peer, isPrimary)
	}
}

// resolve finds the peer of a role. One that is away already gives way to the next.
func (w *walk) resolve(r role) (peer string, isPrimary bool) {
	first, second, third := w.roles()
	order := map[role][]string{secondary: {second, third, first}, bystander: {third, second, first}}[r]
	for _, peer = range append(order, first, second, third) {
		if w.away[peer] == "" {
			break
		}
	}
	return peer, peer == first
}

// allowance is how long a command may take: one that may be unable to finish is not waited for long.
func (w *walk) allowance() time.Duration {
	if w.undisturbed() {
		return patience
	}
	return failoverTime
}

// expect wants no error of a cluster that is undisturbed.
func (w *walk) expect(err error) {
	w.t.Helper()
	switch {
	case err == nil:
	case w.undisturbed():
		w.violated("%v", err)
	default:
		w.say("as may be: %v", err)
	}
}

// placed is nil if each volume is on a peer that is wanted.
func (w *walk) placed(after string, wanted ...string) error {
	all, err := w.volumes()
	for _, v := range all {
		if !slices.Contains(wanted, v.Peer) {
			return fmt.Errorf("after %s, %s is on %s", after, v.Claim, v.Peer)
		}
	}
	return err
}

// move names one claim: the other has to follow with the pod. Without a pod both are named.
func (w *walk) move(a action, to string) {
	claims := ledger.Claims()
	if !w.isStopped() {
		claims = claims[int(a.luck*2):][:1]
	}
	for _, claim := range claims {
		within := w.allowance()
		line := fmt.Sprintf("volumes move %s %s -n %s --timeout %s", claim, to, w.ledger.Namespace, within)
		if _, err := w.rookery(w.present()[0], within+failoverTime, line); err != nil {
			w.expect(err)
			return
		}
	}
	w.expect(retry(w.allowance(), 500*time.Millisecond, func() error { return w.placed("the move to "+to, to) }))
}

// grow raises the size of one claim or of both.
func (w *walk) grow(a action) {
	w.size += ledger.Size
	for _, claim := range [][]string{{"log"}, {"data"}, ledger.Claims()}[int(a.luck*3)] {
		w.say("grow %s to %d MiB", claim, w.size>>20)
		w.patch(w.claimPath(claim), fmt.Sprintf(`{"spec":{"resources":{"requests":{"storage":"%d"}}}}`, w.size))
		w.expect(retry(w.allowance(), 500*time.Millisecond, func() error {
			all, err := w.volumes()
			if err == nil && !slices.ContainsFunc(all, func(v labtest.Volume) bool {
				return v.Claim == w.ledger.Namespace+"/"+claim && v.Bytes == w.size
			}) {
				err = fmt.Errorf("claim %s has not grown to %d: %+v", claim, w.size, all)
			}
			return err
		}))
	}
}

func (w *walk) drain(peer string) {
	within := w.allowance()
	_, err := w.rookery(w.present()[0], within, "drain "+peer+" --ignore-daemonsets --delete-emptydir-data --force")
	if err == nil { // then it has said so, whatever else is the matter
		left := func() error { return w.placed("the drain of "+peer, except(peer)...) }
		if err := retry(time.Second, 500*time.Millisecond, left); err != nil { // another peer may hear of it later
			w.violated("%v", err)
		}
	}
	w.expect(err)
	w.cordoned = append(w.cordoned, peer)
	w.undo = append(w.undo, undoing{do: func() {
		w.say("uncordon %s", peer)
		w.patch("/api/v1/nodes/"+peer, `{"spec":{"unschedulable":null}}`)
	}})
}

// strike takes a peer away, and notes that.
func (w *walk) strike(verb, peer string, isPrimary bool) {
	if sudden(verb) {
		w.blows = append(w.blows, blow{peer: peer, at: ledger.Now(), wasPrimary: isPrimary})
	}
	w.takeAway(verb, peer)
}

func (w *walk) returnLater(peer string) {
	w.undo = append(w.undo, undoing{peer: peer, do: func() { w.bringBack(peer) }})
}

// anyMoment lets a part of the interval pass. A step ends with a copy, so without it there would be little to lose.
func (w *walk) anyMoment(a action) {
	if len(w.undo) == 0 && !w.unsure && !a.brief {
		time.Sleep(time.Duration(a.luck * float64(interval)))
	}
}

// lose takes a peer away, for a moment or until the cluster has acted on it.
func (w *walk) lose(a action, peer string, isPrimary bool) {
	if isPrimary && sudden(a.verb) {
		w.anyMoment(a)
	}
	sure, at := w.undisturbed() && !w.isStopped() && w.first, ledger.Now()
	w.strike(a.verb, peer, isPrimary)
	w.returnLater(peer)
	switch {
	case a.brief || len(w.away) > 1: // without a quorum nothing happens but that the lease ends, or does not
		time.Sleep(time.Duration(a.luck * float64(interval) * 1.2))
	case !isPrimary: // a copy fails meanwhile
		time.Sleep(interval + time.Second)
		if sure {
			w.goesOn(a, at, "")
		}
	case !sure:
		w.linger(peer)
	case a.verb == down:
		w.holdsOn(peer)
	default:
		w.goesOn(a, at, peer)
	}
}

// goesOn wants the pod to write, on another peer than not, and notes how long after the action a new one began to.
func (w *walk) goesOn(a action, at time.Duration, not string) {
	writer, err := w.writes(patience, not)
	if err != nil {
		w.violated("%s: %v", a, err)
		return
	}
	if took := writer.Acked[0].At - at; took > 0 {
		w.say("the pod writes on %s after %.1f s", writer.Peer, took.Seconds())
		w.figures.failover(a.String(), took)
	}
}

// holdsOn wants the pod to wait for a primary that was stopped in order or with the whole site, for longer than a failover takes.
func (w *walk) holdsOn(peer string) {
	if writer, err := w.writes(failoverTime, peer); err == nil {
		w.violated("the pod went on on %s while it should wait for %s", writer.Peer, peer)
	} else if err := retry(patience, time.Second, w.waiting); err != nil {
		w.violated("the pod waits for %s: %v", peer, err)
	}
}

// linger gives the cluster the time of a failover, in a state in which it may as well wait.
func (w *walk) linger(not string) {
	if writer, err := w.writes(failoverTime, not); err == nil {
		w.say("the pod writes on %s", writer.Peer)
	}
}

func (w *walk) blackout(a action, off string) {
	w.anyMoment(a)
	first, second, third := w.roles()
	for _, peer := range []string{first, second, third} {
		w.takeAway(crash, peer) // no blow: a power cut of the whole site excuses no loss
	}
	at := ledger.Now()
	w.bringBack(except(off)...)
	w.returnLater(off)
	if off == first {
		w.holdsOn(off)
	} else {
		w.goesOn(a, at, off)
	}
}

// outdate offers the cluster a copy that is too old. It may wait, or use a newer one on the third peer.
func (w *walk) outdate() {
	first, second, _ := w.roles()
	w.strike(crash, second, false)
	time.Sleep(bound + interval)
	w.strike(crash, first, true)
	w.bringBack(second)
	w.returnLater(first)
	_, err := w.writes(failoverTime+interval, first)
	if err != nil {
		err = retry(patience, time.Second, func() error {
			if w.journal().Last().Peer != first {
				return nil
			}
			return w.waiting()
		})
	}
	if err != nil {
		w.violated("the pod neither goes on nor is said to wait: %v", err)
	}
}
