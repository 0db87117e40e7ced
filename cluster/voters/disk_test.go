package voters_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rundigitalplatform/rookery/cluster/voters"
	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/raftstore/rafttest"
)

// site is four peers whose disks have as much space as the test says, with the reconciler on whoever leads.
type site struct {
	*rafttest.Cluster
	t    *testing.T
	mu   sync.Mutex
	free map[string]uint64 // MB
	full map[string]bool   // as the peers say
}

func newSite(t *testing.T, dir string) *site {
	s := &site{t: t, free: map[string]uint64{}, full: map[string]bool{}}
	names := []string{"a", "b", "c", "d"}
	s.Cluster = rafttest.NewClusterOver(t, rafttest.NewLines(rand.New(rand.NewPCG(1, 0))), dir, func(c *raftstore.Config) {
		c.Free = func(string) uint64 { return s.space(c.Name) << 20 }
		c.Full = s.isFull
	}, names...)
	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	t.Cleanup(func() { cancel(); work.Wait() })
	for name, p := range s.Peers() {
		work.Go(func() {
			p.WatchDisk(ctx, func(full bool) {
				s.mu.Lock()
				defer s.mu.Unlock()
				s.full[name] = full
			})
		})
		work.Go(func() {
			err := p.RunWhileLeader(ctx, func(ctx context.Context) error { return s.reconciler(p, names).Run(ctx, nil, nil) })
			if err != nil && !errors.Is(err, raftstore.ErrClosed) {
				t.Error(err)
			}
		})
	}
	return s
}

func (s *site) reconciler(p *rafttest.Peer, names []string) *voters.Reconciler {
	return voters.New(voters.Config{Self: p.Name, Raft: p.Raft(), Writable: p.Writable, Log: slog.New(slog.DiscardHandler),
		Records: func() (all []voters.Record, err error) {
			for _, name := range names {
				all = append(all, voters.Record{Name: name})
			}
			return all, nil
		},
		Members: func() map[string]voters.Member {
			all := map[string]voters.Member{}
			for name, p := range s.Peers() {
				all[name] = voters.Member{Alive: true, Index: p.Status().Applied, Full: s.isFull(name)}
			}
			return all
		},
		Forget: func(context.Context, string) error { return errors.New("nobody is to go") },
	})
}

func (s *site) isFull(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.full[name]
}

// space is 1 GB where nothing was said.
func (s *site) space(name string) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if mb, said := s.free[name]; said {
		return mb
	}
	return 1024
}

func (s *site) setSpace(name string, mb uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.free[name] = mb
}

// roles is who leads and who votes, as "b leads a b c".
func (s *site) roles() string {
	l := s.Leader()
	who := slices.Sorted(slices.Values(l.Status().Voters))
	return fmt.Sprintf("%s leads %s", l.Name, strings.Join(who, " "))
}

func (s *site) write(p *rafttest.Peer) error {
	_, err := p.Txn(context.Background(), raftstore.Txn{{Key: "k", If: raftstore.Any, Kind: raftstore.Put, Value: []byte("v")}})
	return err
}

// A leader whose disk is full gives leadership and its vote away, writes go on, and nothing moves while its free space
// goes up and down below what is ample.
func TestFullDiskGivesVoteAndLeadershipAway(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, dir)
		rafttest.Eventually(t, "three of four vote", func() bool { return len(s.Leader().Status().Voters) == 3 })
		old := s.Leader()
		s.setSpace(old.Name, 10)
		if err := s.write(old); !errors.Is(err, raftstore.ErrDiskFull) {
			t.Errorf("a write to a full leader: %v", err)
		}
		rafttest.Eventually(t, "another peer votes for the full one", func() bool {
			now := s.Leader()
			all := now.Status().Voters
			return now != old && len(all) == 3 && !slices.Contains(all, old.Name)
		})
		for _, p := range s.Peers() {
			if err := s.write(p); err != nil {
				t.Errorf("a write through %s: %v", p.Name, err)
			}
		}

		roles := s.roles()
		for i := range 100 {
			s.setSpace(old.Name, []uint64{50, 70, 120, 140, 500}[i%5])
			time.Sleep(11 * time.Second)
			if now := s.roles(); now != roles {
				t.Fatalf("%s, and before %s", now, roles)
			}
		}
		if !s.isFull(old.Name) {
			t.Error("its disk counts as one with room")
		}
		s.setSpace(old.Name, 500)
		rafttest.Eventually(t, "a minute begins", func() bool { return s.isFull(old.Name) })
		time.Sleep(time.Minute + 5*time.Second)
		if s.isFull(old.Name) {
			t.Error("its disk still counts as full")
		}

		for name := range s.Peers() {
			if name != s.Leader().Name {
				s.setSpace(name, 10)
			}
		}
		time.Sleep(10 * time.Second)
		roles = s.roles()
		s.setSpace(s.Leader().Name, 10)
		time.Sleep(time.Minute)
		if now := s.roles(); now != roles {
			t.Errorf("with all disks full %s, and before %s", now, roles)
		}
		if err := s.write(old); !errors.Is(err, raftstore.ErrDiskFull) {
			t.Errorf("a write with all disks full: %v", err)
		}
	})
}
