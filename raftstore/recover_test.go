package raftstore_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/raftstore/rafttest"
	"github.com/rundigitalplatform/rookery/raftstore/storetest"
)

func agreed(raftstore.Survivor) (bool, error) { return true, nil }

// recovered makes a cluster of a peer that does not run, which then writes a key of its name.
func (s site) recovered(t *testing.T, name string) *rafttest.Peer {
	t.Helper()
	if err := raftstore.Recover(s.Config(name), agreed); err != nil {
		t.Fatal(err)
	}
	p := s.Start(name, false)
	storetest.Put(t, p, name, "x")
	return p
}

func TestRecoverShowsAndAsks(t *testing.T) {
	onSite(t, three, func(t *testing.T, s site) {
		revision := s.Leader().Revision()
		s.halt(three...)
		var shown raftstore.Survivor
		if err := raftstore.Recover(s.Config("b"), func(has raftstore.Survivor) (bool, error) { shown = has; return false, nil }); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(shown.Voters, three) || shown.State.Revision() != revision || time.Since(shown.Written) > time.Minute {
			t.Errorf("it shows %+v", shown)
		}
		s.Start("b", false)
		s.leaderless(t, "b")

		tear(t, s.Cluster, "a")
		if err := raftstore.Recover(s.Config("a"), agreed); !errors.As(err, new(*raftstore.DamagedError)) {
			t.Errorf("from a torn log: %v", err)
		}
		if err := raftstore.Recover(raftstore.Config{Name: "x", Dir: t.TempDir()}, agreed); err == nil {
			t.Error("recovered from nothing")
		}
	})
}

// The lost majority has more of the log than the survivor, and later terms. It comes back all at once.
func TestLostPeersFollowTheSurvivor(t *testing.T) {
	onSite(t, three, func(t *testing.T, s site) {
		s.halt("a")
		for range 5 {
			storetest.Put(t, s.Leader(), "lost", "x")
		}
		seen := s.Leader().Revision()
		s.halt("b", "c")
		if a := s.recovered(t, "a"); a.Revision() <= seen {
			t.Errorf("the revision has gone back from %d to %d", seen, a.Revision())
		} else if !a.Status().Recovered {
			t.Errorf("term %d does not count as the first since the recovery", a.Status().Term)
		}
		time.Sleep(time.Minute)
		s.Start("b", false)
		s.Start("c", false)
		s.leaderless(t, "b", "c")
		s.allHave(t, "lost", false)

		s.Join(s.Peers()["b"])
		s.Join(s.Peers()["c"])
		// Two of three commit that. If b is not one of them, it refuses c its vote, and c has the longer log.
		rafttest.Eventually(t, "b knows that c votes", func() bool { return slices.Equal(s.Peers()["b"].Status().Voters, three) })
		s.Agree()
		s.halt(three...)
		s.Start("b", false)
		s.Start("c", false)
		s.allHave(t, "a", true)
		s.allHave(t, "last", true)

		s.halt("b", "c") // and once more
		s.recovered(t, "c")
		s.Start("a", false)
		s.allHave(t, "c", true)
	})
}

// The others were only out of reach, and have gone on: as a majority, as the only voter, or by a recovery of their own.
func TestTwoClustersBecomeOne(t *testing.T) {
	for _, how := range []string{"majority", "only voter", "recovered"} {
		t.Run(how, func(t *testing.T) {
			onSite(t, three, func(t *testing.T, s site) {
				if how == "only voter" {
					for _, name := range []raft.ServerID{"b", "c"} {
						if err := s.Leader().Raft().DemoteVoter(name, 0, 0).Error(); err != nil {
							t.Fatal(err)
						}
					}
				}
				s.halt("c")
				s.cut("c", true)
				if how == "recovered" {
					s.halt("a")
					s.recovered(t, "a")
					time.Sleep(15 * time.Second)
				}
				other := s.Leader()
				seen := storetest.Put(t, other, "lost", "x")
				s.recovered(t, "c")
				s.cut("c", false)
				time.Sleep(30 * time.Second)
				s.allHave(t, "c", true)
				s.allHave(t, "lost", false)
				if other.Revision() <= seen {
					t.Errorf("the revision has gone back from %d to %d", seen, other.Revision())
				}
			})
		})
	}
}

// Who has heard of a recovery makes no second cluster, also when the survivor is away before it has sent its state.
func TestSupersededPeersElectNobody(t *testing.T) {
	onSite(t, three, func(t *testing.T, s site) {
		s.halt(three...)
		s.recovered(t, "a")
		s.lines.Set("a", "b", rafttest.Weather{Delay: 100 * time.Millisecond})
		b := s.Start("b", false)
		rafttest.Eventually(t, "b has heard of it", func() bool { return b.Status().Superseded })
		s.cut("a", true)
		s.Start("c", false)
		s.leaderless(t, "b", "c")
		s.halt("b")
		s.Start("b", false)
		s.leaderless(t, "b", "c")
		s.cut("a", false)
		s.allHave(t, "a", true)
	})
}
