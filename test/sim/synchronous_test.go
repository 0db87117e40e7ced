package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// withMirror starts a synchronous database, and returns its peers once it has written for a while.
func withMirror(s *Site) (primary, mirror *Peer) {
	s.Expect(dbClaim, lifecycle.Synchronous)
	s.Must(s.Peers[0].Apply(db, OfSynchronousClass(Database(db, 1))))
	primary = s.AwaitWrite(dbClaim, time.Minute)
	mirror = awaitMirror(primary, time.Minute)
	time.Sleep(17500 * time.Millisecond) // between two snapshots
	s.LongestWait(dbClaim)
	return primary, mirror
}

// awaitMirror returns a peer that serves, and whose copy of the database is in sync.
func awaitMirror(user *Peer, within time.Duration) (mirror *Peer) {
	user.site.Await(within, "a copy in sync", func() error {
		all := slices.DeleteFunc(user.Mirrors(dbClaim), func(p *Peer) bool { return !p.Serves() || p.has(unplugged) })
		if len(all) == 0 {
			return lateError(user.site.describe)
		}
		mirror = all[0]
		return nil
	})
	user.CheckMirrors()
	return mirror
}

// awaitProblem returns when a peer's status has one with some words.
func (p *Peer) awaitProblem(words string) {
	p.site.Await(noticed, fmt.Sprintf("a problem with %q", words), func() error {
		status, err := p.Status()
		if !slices.ContainsFunc(status.Problems, func(p adminwire.Problem) bool { return strings.Contains(p.What+p.Story, words) }) {
			return fmt.Errorf("there are these (%v):\n%s", err, list(status.Problems))
		}
		return nil
	})
}

// waitedAtMost fails if the database has acknowledged nothing for longer, since the last call.
func waitedAtMost(s *Site, bound time.Duration) {
	waited := s.LongestWait(dbClaim) - writeEvery
	if s.Tell("writes have waited for %s", waited); waited > bound {
		s.Fatalf("that is more than %s", bound)
	}
}

// silentFor fails if the database acknowledges a write in some time.
func silentFor(s *Site, d time.Duration) {
	began := time.Now()
	time.Sleep(d)
	if _, last := s.Writer(dbClaim); last.After(began) {
		s.Fatalf("a write was acknowledged at %s", s.clock(last))
	}
}

// The records fail the run if a write is lost. What the old primary has more is no problem.
func TestASynchronousFailoverLosesNothing(t *testing.T) {
	for name, fault := range map[string]func(*Peer){"power": (*Peer).CutPower, "cable": (*Peer).Unplug, "kill": (*Peer).Crash} {
		t.Run(name, func(t *testing.T) {
			Run(t, 3, func(s *Site) {
				primary, mirror := withMirror(s)
				fault(primary)
				s.Must(is(s.AwaitWrite(dbClaim, 30*time.Second), mirror))
				primary.Repair()
				time.Sleep(noticed)
				s.AwaitProtected()
			})
		})
	}
}

// Only the mirror's journal has the last writes, and only what it has synced of that.
func TestASynchronousVolumeOutlivesABlackout(t *testing.T) {
	Run(t, 3, func(s *Site) {
		primary, mirror := withMirror(s)
		s.Blackout()
		for _, p := range s.Others(primary) {
			p.Start()
		}
		s.Must(is(s.AwaitWrite(dbClaim, awaited+time.Minute), mirror))
		primary.Start()
		s.AwaitProtected()
	})
}

func TestWritesGoOnWithoutTheMirror(t *testing.T) {
	for name, fault := range map[string]func(*Peer){"power": (*Peer).CutPower, "stall": (*Peer).Stall, "poweroff": (*Peer).ShutDown} {
		t.Run(name, func(t *testing.T) {
			Run(t, 3, func(s *Site) {
				primary, mirror := withMirror(s)
				fault(mirror)
				time.Sleep(time.Minute)
				waitedAtMost(s, withoutMirror)
				primary.CheckStatus()
				awaitMirror(primary, time.Second)
				mirror.Repair()
				s.AwaitProtected()
			})
		})
	}
}

func TestACutOffPrimarySaysThatItWaits(t *testing.T) {
	Run(t, 3, func(s *Site) {
		primary, _ := withMirror(s)
		primary.Unplug()
		primary.awaitProblem("acknowledges no write until")
		if err := primary.Promote(dbClaim); err == nil || !strings.Contains(err.Error(), "this peer has no quorum") {
			s.Fatalf("a promotion on that peer has returned %v", err)
		}
	})
}

// The peer that is shut down does not stay among the copies, so only the volume's history says that it has handed over.
func TestAHandoverIsNotToldAsALoss(t *testing.T) {
	Run(t, 3, func(s *Site) {
		primary, mirror := withMirror(s)
		primary.ShutDown()
		time.Sleep(calm)
		status, err := mirror.Status()
		s.Must(err)
		var told string
		for _, p := range slices.Concat(status.Problems, status.Remarks) {
			told += p.Story
		}
		if !strings.Contains(told, "db moved to") || strings.Contains(told, "lost") {
			s.Fatalf("status says: %s", told)
		}
	})
}

// A large volume takes long to copy. The third peer stands for that by taking nothing.
func TestAMirrorThatIsBackCatchesUpFirst(t *testing.T) {
	Run(t, 3, func(s *Site) {
		primary, mirror := withMirror(s)
		s.Others(primary)[1-slices.Index(s.Others(primary), mirror)].BreakPool()
		mirror.CutPower()
		time.Sleep(30 * time.Second)
		mirror.Start()
		s.Must(is(awaitMirror(primary, 15*time.Second), mirror))
	})
}

// While no other peer takes a copy, a volume goes on alone or waits, as its claim asks, and `status` says which.
func TestAStrictVolumeWaitsForAMirror(t *testing.T) {
	Run(t, 3, func(s *Site) {
		primary, mirror := withMirror(s)
		s.Must(primary.Synchronize(lifecycle.Strict, dbClaim))
		for _, p := range s.Others(primary) {
			p.BreakPool()
		}
		mirror.CutPower()
		silentFor(s, time.Minute)
		primary.awaitProblem("acknowledges no write")

		s.Must(primary.Synchronize(lifecycle.Synchronous, dbClaim))
		s.AwaitWrite(dbClaim, 5*time.Second)
		primary.awaitProblem("acknowledges writes that only " + primary.Name + " has")

		s.Must(primary.Synchronize(lifecycle.Strict, dbClaim))
		mirror.Repair()
		s.AwaitWrite(dbClaim, time.Minute)
		awaitMirror(primary, time.Second)
	})
}

func TestARestartOfADaemonKeepsTheJournal(t *testing.T) {
	for _, synchrony := range []lifecycle.Synchrony{lifecycle.Synchronous, lifecycle.Strict} {
		t.Run(string(synchrony), func(t *testing.T) {
			Run(t, 3, func(s *Site) {
				primary, _ := withMirror(s)
				s.Must(primary.Synchronize(synchrony, dbClaim))
				before := primary.Containers(db)
				for _, p := range s.Peers {
					for _, stop := range []func(){p.Stop, p.Crash} {
						stop()
						time.Sleep(time.Second)
						p.Start()
						time.Sleep(20 * time.Second)
						awaitMirror(primary, time.Second)
						waitedAtMost(s, withoutMirror)
						s.Must(is(slices.Equal(primary.Containers(db), before), true))
					}
				}
			})
		})
	}
}

func TestAKilledJournalProcessIsReplaced(t *testing.T) {
	Run(t, 3, func(s *Site) {
		primary, mirror := withMirror(s)
		primary.KillJournal()
		s.Must(is(s.AwaitWrite(dbClaim, 10*time.Second), primary))

		primary.Stop()
		primary.KillJournal()
		primary.Start()
		s.Must(is(s.AwaitWrite(dbClaim, 20*time.Second), primary))
		s.Must(is(awaitMirror(primary, 10*time.Second), mirror))
		primary.CutPower()
		s.AwaitWrite(dbClaim, 30*time.Second)
	})
}

// Only turning it on restarts the containers. One claim is enough for both of the pod's.
func TestSynchronyIsSwitchedUnderARunningPod(t *testing.T) {
	Run(t, 3, func(s *Site) {
		user := s.Peers[0]
		s.Must(user.Apply(db, Database(db, 1)))
		primary := s.AwaitWrite(dbClaim, time.Minute)
		s.AwaitProtected()
		s.Must(user.Synchronize(lifecycle.Synchronous, dbClaim))
		s.AwaitWrite(dbClaim, 10*time.Second)
		awaitMirror(user, 10*time.Second)
		before := primary.Containers(db)
		s.LongestWait(dbClaim)
		for _, to := range []lifecycle.Synchrony{lifecycle.Strict, "", lifecycle.Strict, lifecycle.Synchronous} {
			s.Must(user.Synchronize(to, dbClaim, "wal-db-0"))
			time.Sleep(15 * time.Second)
			s.AwaitProtected()
			user.CheckMirrors()
		}
		waitedAtMost(s, 2*time.Second)
		s.Must(is(slices.Equal(primary.Containers(db), before), true))
		primary.CutPower()
		s.AwaitWrite(dbClaim, 30*time.Second)
	})
}

func TestASynchronousVolumeMoves(t *testing.T) {
	Run(t, 3, func(s *Site) {
		first, mirror := withMirror(s)
		s.Must(first.Synchronize(lifecycle.Strict, dbClaim))
		third := s.Others(first)[1-slices.Index(s.Others(first), mirror)]
		s.Must(first.Move(dbClaim, third.Name))
		s.Await(time.Minute, "the move", func() error { return is(s.AwaitWrite(dbClaim, time.Minute), third) })
		s.AwaitProtected()
		s.Must(first.Drain(third.Name))
		s.Await(time.Minute, "the drain", func() error { return is(s.AwaitWrite(dbClaim, time.Minute) != third, true) })
		waitedAtMost(s, 10*time.Second)
		awaitMirror(first, time.Minute)
		s.AwaitWrite(dbClaim, time.Minute).CutPower()
		s.AwaitWrite(dbClaim, 30*time.Second)
	})
}

// Of two peers each goes on without the other, whichever votes. A copy that was in sync has everything when it is promoted.
func TestTwoPeersWithASynchronousVolume(t *testing.T) {
	Run(t, 2, func(s *Site) {
		s.Expect(dbClaim, lifecycle.Synchronous)
		s.Must(s.Peers[0].Apply(db, OfSynchronousClass(Database(db, 1))))
		s.AwaitWrite(dbClaim, time.Minute)
		voter := s.Leader()
		other := s.Others(voter)[0]
		for _, primary := range []*Peer{voter, other} {
			time.Sleep(30 * time.Second)
			_ = voter.Move(dbClaim, primary.Name) // it may be there
			s.Await(time.Minute, "the move", func() error { return is(s.AwaitWrite(dbClaim, time.Minute), primary) })
			time.Sleep(30 * time.Second)
			s.LongestWait(dbClaim)
			s.Others(primary)[0].CutPower()
			time.Sleep(time.Minute)
			waitedAtMost(s, withoutMirror)
			s.Others(primary)[0].Start()
			s.AwaitHealthy()
		}
		time.Sleep(35 * time.Second)
		other.CutPower()
		time.Sleep(noticed)
		s.Must(is(voter.FollowAdvice(), true))
		s.Must(is(s.AwaitWrite(dbClaim, time.Minute), voter))
		s.Must(is(s.Lost(dbClaim), 0))
	})
}

func TestOnePeerWithASynchronousVolume(t *testing.T) {
	Run(t, 1, func(s *Site) {
		only := s.Peers[0]
		s.Expect(dbClaim, lifecycle.Synchronous)
		s.Must(only.Apply(db, OfSynchronousClass(Database(db, 1))))
		s.AwaitWrite(dbClaim, time.Minute)
		only.Crash()
		s.AwaitWrite(dbClaim, 2*writeEvery)
		only.Start()
		only.AwaitServing()
		s.Must(only.Synchronize(lifecycle.Strict, dbClaim))
		silentFor(s, 20*time.Second)
		only.awaitProblem("acknowledges no write")
		s.AddPeer()
		s.AwaitWrite(dbClaim, time.Minute)
	})
}
