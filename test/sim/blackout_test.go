package sim

import (
	"strings"
	"testing"
	"time"
)

// After a power cut of the whole site the machines boot in any order, and no write is lost.
func TestEveryOrderOfStarts(t *testing.T) {
	for order, pause := range map[string]time.Duration{
		"h2 h3 h1": 3 * time.Minute, "h1 h3 h2": time.Minute, "h3 h2 h1": 30 * time.Second,
		"h1 h2 h3": 30 * time.Second, "h2 h1 h3": 30 * time.Second, "h3 h1 h2": 30 * time.Second,
	} {
		t.Run(order, func(t *testing.T) {
			Run(t, 3, func(s *Site) {
				withNotes(s, s.Peer("h1"))
				s.Blackout()
				for _, name := range strings.Fields(order) {
					time.Sleep(pause)
					s.Peer(name).Start()
				}
				s.Must(is(s.AwaitWrite(notes, time.Minute).Name, "h1"))
				s.Must(is(s.Lost(notes), 0))
				s.AwaitProtected()
			})
		})
	}
}

// The wait for a primary that stays off ends on a person's word, or by itself, also under other leaders.
func TestTheWaitEnds(t *testing.T) {
	for name, end := range map[string]func(s *Site, others []*Peer){
		"promoted": func(s *Site, others []*Peer) {
			time.Sleep(time.Minute)
			s.Must(is(others[0].FollowAdvice(), true))
			s.AwaitWrite(notes, 30*time.Second)
		},
		"expired": func(s *Site, others []*Peer) {
			began := time.Now()
			for _, p := range others {
				time.Sleep(time.Minute)
				p.Stop()
				p.Start()
			}
			s.AwaitWrite(notes, awaited)
			s.Must(is(time.Since(began) >= awaited, true))
		},
	} {
		t.Run(name, func(t *testing.T) {
			Run(t, 3, func(s *Site) {
				primary := s.Peers[0]
				withNotes(s, primary)
				s.Blackout()
				for _, p := range s.Others(primary) {
					p.Start()
				}
				end(s, s.Others(primary))
				primary.Start()
				time.Sleep(time.Minute)
				s.CheckKept()
				s.AwaitWrite(notes, time.Second+writeEvery).CutPower()
				s.AwaitWrite(notes, 20*time.Second) // a single failure does not wait
			})
		})
	}
}

// Power cuts are no crashes: each time the pod starts at once, and `status` blames it for none.
func TestPowerCutsEarnNoBackoff(t *testing.T) {
	Run(t, 1, func(s *Site) {
		only := s.Peers[0]
		s.Must(only.Apply(notes, Service(notes, 1)))
		for range 5 {
			s.AwaitWrite(notes, 8*time.Second)
			only.CutPower()
			only.Start()
		}
		s.AwaitWrite(notes, 8*time.Second)
		s.AwaitHealthy()
	})
}

// A daemon that has just started does not say that nothing is wrong while it has not met a peer.
func TestStatusRightAfterAStart(t *testing.T) {
	Run(t, 3, func(s *Site) {
		time.Sleep(time.Minute)
		s.Peer("h3").CutPower()
		time.Sleep(time.Minute)
		for range 5 {
			s.Peer("h1").Crash()
			s.Peer("h2").Crash()
			s.Peer("h1").Start()
			s.Peer("h2").Start()
			for range 30 {
				s.Peer("h2").CheckStatus()
				time.Sleep(100 * time.Millisecond)
			}
		}
	})
}
