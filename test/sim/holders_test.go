package sim

import (
	"slices"
	"testing"
	"time"
)

// slowest is the rate of a clock that is 10 % slow, as a leader sees it whose own is 10 % fast: the limit of
// docs/design/fencing.md.
const slowest = 0.9 / 1.1

// No claim and no pod of a StatefulSet has two holders, whatever stands still, dies, is cut off or goes by a bad clock, with a few seconds between
// the faults. The records check that.
func TestNeverTwoHolders(t *testing.T) {
	forSeeds(t, 6, 500, func(t *testing.T, seed uint64) {
		Run(t, 3, func(s *Site) {
			s.Tell("this is `make sim RUN=TestNeverTwoHolders SEEDS=%d`", seed)
			w := NewWalk(seed)
			w.site = s
			for _, p := range s.Peers {
				p.Drift(pick(w, []float64{slowest, slowest, 1, 1 / slowest}))
			}
			s.Must(s.Peers[0].Apply("notes and db", Service(notes, 0)+"\n---\n"+Database(db, 0)))
			s.Peers[0].deploy(workload{kind: "StatefulSet", name: "queue", spec: "replicas: 3", image: SingleImage})
			for range 4 {
				s.AwaitWrite(notes, recovery)
				s.AwaitWrite(dbClaim, recovery)
				time.Sleep(2 * interval) // for copies that can take over
				for range 6 {
					w.strike(w.target())
					time.Sleep(w.between(200*time.Millisecond, 20*time.Second))
				}
				for _, p := range s.Peers {
					p.Repair()
				}
			}
		})
	})
}

// strike leaves a machine its daemon or its guard: fencing rests on one of them.
func (w *Walk) strike(p *Peer) {
	other := pick(w, w.site.Others(p))
	faults := []func(){
		p.Unplug, p.Repair, p.Repair, p.FillDisk, func() { p.CutLink(other) }, func() { p.CutWay(other) },
		func() { other.CutWay(p) }, func() { p.Slow(w.between(10*time.Millisecond, 300*time.Millisecond)) },
	}
	if p.Serves() {
		faults = append(faults, p.KillGuard, p.StallGuard)
	}
	if !p.machine.Unguarded() {
		faults = append(faults, p.Stall, p.Stall, p.Crash, p.Stop)
	}
	pick(w, faults)()
}

// At the limit of drift, a pod is stopped before its successor starts: by the guard alone, and by the daemon alone.
func TestTheFenceHoldsWithASlowClock(t *testing.T) {
	for name, silence := range map[string]func(*Peer){
		"the guard": (*Peer).Stall,
		"the daemon": func(p *Peer) { // it still hears gossip, so only its lease stops the pod
			for _, other := range p.site.Others(p) {
				p.CutWay(other)
			}
			time.Sleep(100 * time.Millisecond) // an answer may be on its way
			p.KillGuard()
		},
	} {
		t.Run(name, func(t *testing.T) {
			Run(t, 3, func(s *Site) {
				slow := s.Others(s.Leader())[0]
				slow.Drift(slowest)
				withNotes(s, slow)
				silence(slow)
				s.Await(30*time.Second, "the failover", func() error { on, _ := s.Writer(notes); return is(on != slow, true) })
			})
		})
	}
}

// A leader that stands still or dies in the middle of a failover leaves it to the next one.
func TestAFailoverOutlivesItsLeader(t *testing.T) {
	forSeeds(t, 2, 100, func(t *testing.T, seed uint64) {
		Run(t, 5, func(s *Site) {
			w, leader := NewWalk(seed), s.Leader()
			lost := s.Others(leader)[0]
			lost.Drift(slowest)
			withNotes(s, lost)
			lost.Stall()
			s.Await(30*time.Second, "its pod to stop", func() error { return is(lost.Containers(notes)[0].Frozen(), true) })
			time.Sleep(time.Duration(w.rand.Int64N(int64(1500 * time.Millisecond))))
			pick(w, []func(){leader.Stall, leader.Crash})()
			time.Sleep(w.between(time.Second, 20*time.Second))
			leader.Repair()
			s.AwaitWrite(notes, time.Minute)
			lost.Repair()
			time.Sleep(time.Minute)
			s.AwaitWrite(notes, time.Minute)
		})
	})
}

// A peer that is removed while it is cut off does not know that, so its pods are replaced only after its lease.
func TestARemovedPeerIsWaitedFor(t *testing.T) {
	Run(t, 4, func(s *Site) {
		user := s.Leader()
		gone := s.Others(user)[0]
		withNotes(s, gone)
		gone.Stall()
		s.Await(10*time.Second, "its removal", func() error { return user.RemovePeer(gone.Name) })
		s.Await(30*time.Second, "the failover", func() error { on, _ := s.Writer(notes); return is(on != gone, true) })
	})
}

// The volumes of two machines are pinned, and their pods need no lease. A pod that runs already gets one when a third
// peer joins.
func TestAThirdPeerJoinsUnderARunningPod(t *testing.T) {
	Run(t, 2, func(s *Site) {
		s.Must(s.Peers[0].Apply(notes, Service(notes, 1)))
		first := s.AwaitWrite(notes, time.Minute)
		time.Sleep(time.Minute)
		before := first.Containers(notes)
		s.AddPeer()
		s.AwaitProtected()
		s.Must(is(slices.Equal(first.Containers(notes), before), true))
		first.Stall()
		s.Await(30*time.Second, "the failover", func() error { on, _ := s.Writer(notes); return is(on != first, true) })
	})
}
