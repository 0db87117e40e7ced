package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"

	going "github.com/rundigitalplatform/rookery/test/loss"
)

// withNotes starts a service with a volume on a peer, and returns when it has a copy and has written for a while.
func withNotes(s *Site, on *Peer) { withService(s, on, Service(notes, 1)) }

// withAsynchronousNotes is [withNotes] for a user who has accepted the loss of the last writes.
func withAsynchronousNotes(s *Site, on *Peer) {
	s.Expect(notes, "")
	withService(s, on, Asynchronous(Service(notes, 1)))
}

func withService(s *Site, on *Peer, manifest string) {
	s.Must(on.Apply(notes, manifest))
	if s.AwaitWrite(notes, time.Minute) != on {
		s.AwaitProtected()
		s.Must(on.Move(notes, on.Name))
		s.Await(time.Minute, "the move", func() error { return is(s.AwaitWrite(notes, time.Minute).Name, on.Name) })
	}
	s.AwaitProtected()
	time.Sleep(25 * time.Second)
}

func is[T comparable](got, want T) error {
	if got != want {
		return fmt.Errorf("got %v, want %v", got, want)
	}
	return nil
}

// Traffic leaves a dead peer within 3 s of virtual time, and its pods are ready elsewhere within 15 s.
func TestFailoverTakesSeconds(t *testing.T) {
	for name, victim := range map[string]func(*Site) *Peer{
		"leader":   (*Site).Leader,
		"follower": func(s *Site) *Peer { return s.Others(s.Leader())[0] },
	} {
		t.Run(name, func(t *testing.T) {
			Run(t, 3, func(s *Site) {
				dead := victim(s)
				other := s.Others(dead)[0]
				s.Must(other.Apply(web, Web(web, 3, 1)))
				withNotes(s, dead)
				pods := other.AwaitReplicas(web, 3, time.Minute)
				lost := pods[slices.IndexFunc(pods, func(pod v1.Pod) bool { return pod.Spec.NodeName == dead.Name })]
				s.Must(is(other.Balances(lost), true))

				dead.CutPower()
				began := time.Now()
				took := s.Await(3*time.Second, "traffic to leave", func() error { return is(other.Balances(lost), false) })
				s.Tell("traffic has left after %s", took)
				s.Await(15*time.Second-took, "three replicas elsewhere", func() error {
					return is(len(other.Containers(web))+len(s.Others(dead)[1].Containers(web)), 3)
				})
				s.AwaitWrite(notes, 20*time.Second-time.Since(began))
			})
		})
	}
}

// In each way that a machine can go, its service moves or stays, as the table of docs/design/failure.md says. The records
// see to it that no way loses more than its bound.
func TestWaysOfGoing(t *testing.T) {
	blackout := func(p *Peer) {
		p.site.Blackout()
		for _, other := range p.site.Others(p) {
			other.Start()
		}
	}
	ways := map[string]func(*Peer){
		"cut": (*Peer).Unplug, "leader-cut": (*Peer).Unplug, "blink": (*Peer).Unplug,
		"crash": (*Peer).CutPower, "leader-crash": (*Peer).CutPower,
		"poweroff": (*Peer).ShutDown, "leader-poweroff": (*Peer).ShutDown, "reboot": (*Peer).ShutDown,
		"down": (*Peer).Down, "restart": (*Peer).Stop, "blackout": blackout, "late": blackout,
	}
	for _, way := range going.Ways() {
		if way.Name == "freeze" { // to the others it is "crash", and only a lab can thaw a machine
			continue
		}
		t.Run(way.Name, func(t *testing.T) {
			Run(t, 3, func(s *Site) {
				victim := s.Leader()
				if !way.Leader {
					victim = s.Others(victim)[0]
				}
				withNotes(s, victim)
				before := victim.Containers(notes)
				ways[way.Name](victim)
				if way.Back > 0 {
					time.Sleep(way.Back)
					victim.Repair()
				}
				time.Sleep(30 * time.Second)
				s.Must(is(s.AwaitWrite(notes, awaited) != victim, way.Moves))
				if !way.Moves && way.Sign != going.Unmet {
					s.Must(is(slices.Equal(victim.Containers(notes), before), true))
				}
				if !way.Moves || way.Sign == going.Announced {
					s.Must(is(s.Lost(notes), 0))
				}
			})
		})
	}
}

// A peer that is cut off takes no writes in its live folder, of which the failover would lose all.
func TestACutOffFolderTakesNoWrites(t *testing.T) {
	Run(t, 3, func(s *Site) {
		home := s.Peers[1]
		withAsynchronousNotes(s, home)
		home.AddFolder(notes)
		time.Sleep(30 * time.Second)
		home.Unplug()
		time.Sleep(time.Minute)
		home.CheckStatus()
		home.Repair()
		s.Await(10*time.Minute, "the service to return to its folder", func() error { return is(s.AwaitWrite(notes, time.Minute), home) })
		time.Sleep(5 * time.Second) // the program on the machine finds what it has lost
		if lost := s.Lost(notes); lost == 0 {
			s.Fatalf("the cut has lost nothing, so this test shows nothing")
		}
		s.CheckKept()
	})
}

// A copy that lags by more than the claim allows takes over on a person's word, and not before.
func TestAnOutdatedCopyWaitsForAWord(t *testing.T) {
	Run(t, 3, func(s *Site) {
		primary, user := s.Peers[0], s.Peers[1]
		withAsynchronousNotes(s, primary)
		for _, p := range s.Others(primary) {
			p.BreakPool()
		}
		time.Sleep(2 * maxLag)
		user.CheckStatus()
		primary.CutPower()
		cut := time.Now()
		for _, p := range s.Others(primary) {
			p.Repair()
		}
		time.Sleep(2 * time.Minute)
		if _, last := s.Writer(notes); last.After(cut) {
			s.Fatalf("the service has gone on with an outdated copy")
		}
		s.Must(is(user.FollowAdvice(), true))
		s.AwaitWrite(notes, time.Minute)
		s.Must(is(s.Lost(notes) > int(maxLag/writeEvery), true))
		primary.Start()
		time.Sleep(time.Minute)
		s.CheckKept()
	})
}

// While the peers of a volume and of its copy are both off, `status` advises nothing that would be refused.
func TestTheCopyIsOffToo(t *testing.T) {
	Run(t, 5, func(s *Site) {
		primary := s.Peers[0]
		withNotes(s, primary)
		second := primary.CopyOf(notes)
		s.CutPower(primary, second)
		time.Sleep(2 * time.Minute)
		s.Serving()[0].CheckStatus()
		s.Must(is(s.Serving()[0].FollowAdvice(), false))
		second.Start()
		s.AwaitWrite(notes, time.Minute)
	})
}

// The cluster rebalances by itself when a machine is back.
func TestAMachineGetsItsShareAgain(t *testing.T) {
	Run(t, 3, func(s *Site) {
		user, away := s.Peers[0], s.Peers[2]
		away.ShutDown()
		for i := range 6 {
			s.Must(user.Apply("a service", Web(fmt.Sprint("app", i), 1, 1)))
		}
		time.Sleep(time.Minute)
		away.Start()
		s.Await(8*time.Minute, "two pods on each peer", func() error {
			var spread [3]int
			for i, p := range s.Peers {
				spread[i] = len(p.machine.Containers())
			}
			if spread[0]+spread[1]+spread[2] < 6 {
				s.Fatalf("a pod was stopped before its successor ran: %v", spread)
			}
			return is(spread, [3]int{2, 2, 2})
		})
	})
}
