package blackout

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// site has the voters h1, h2 and a witness, and one store. All are recorded with the boot "before".
type site struct {
	t      *testing.T
	store  raftstore.Store
	gossip chan struct{}

	mu   sync.Mutex
	raft raftstore.Status
	dead map[string]bool
}

func inSite(t *testing.T, f func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		f(&site{t: t, store: raftstore.NewMemory(), gossip: make(chan struct{}, 1),
			raft: raftstore.Status{Voters: []string{"h1", "h2", "witness"}}})
	})
}

// run runs a loop until the test ends, or stop is called.
func (s *site) run(loop func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	go func() {
		if err := loop(ctx); err != nil && ctx.Err() == nil {
			s.t.Error(err)
		}
	}()
	synctest.Wait()
	return func() { cancel(); synctest.Wait() }
}

func (s *site) start(name, boot string) *Tracker {
	t := New(Config{
		Self: name, Boot: boot, Store: s.store, Changed: func() {}, Log: slog.New(slog.DiscardHandler),
		Raft:  func() raftstore.Status { s.mu.Lock(); defer s.mu.Unlock(); return s.raft },
		Alive: func(peer string) bool { s.mu.Lock(); defer s.mu.Unlock(); return !s.dead[peer] },
		Peers: func() ([]cluster.Peer, error) {
			return []cluster.Peer{{Name: "h1", Boot: "before"}, {Name: "h2", Boot: "before"}, {Name: "witness", Witness: true}}, nil
		},
	})
	if err := t.Start(); err != nil {
		s.t.Fatal(err)
	}
	return t
}

// see begins a term with that leader ("": none) in which gossip misses some peers, and lets a second pass.
func (s *site) see(leader string, dead ...string) {
	s.mu.Lock()
	s.raft.Leader, s.dead = leader, map[string]bool{}
	s.raft.Term++
	for _, name := range dead {
		s.dead[name] = true
	}
	s.mu.Unlock()
	select {
	case s.gossip <- struct{}{}:
	default:
	}
	pass(time.Second)
}

func pass(d time.Duration) { time.Sleep(d); synctest.Wait() }

func (s *site) expect(t *Tracker, peer string, left time.Duration, stale bool) {
	s.t.Helper()
	if l, st := t.Awaited(peer); l != left || st != stale {
		s.t.Errorf("%s is awaited for %v, stale: %t; want %v, %t", peer, l, st, left, stale)
	}
}

func TestWhichTermsEndAnOutage(t *testing.T) {
	for _, tt := range []struct {
		name, boot string
		before     func(*site)
		want       time.Duration
	}{
		{"a power cut", "after", func(s *site) { s.see("") }, Wait},
		{"a power cut, and the witness led first", "after", func(s *site) { s.see("witness", "h1") }, Wait},
		{"the others were gone", "before", func(s *site) { s.see("h1"); s.see("", "h1", "witness") }, Wait},
		{"the leader fails, with a slow election", "before", func(s *site) { s.see("", "h1"); pass(time.Minute) }, 0},
		{"the leader fails after a reboot of this peer", "after", func(s *site) { s.see("h1"); s.see("", "h1") }, 0},
		{"the leader fails after this peer was cut off", "before", func(s *site) { s.see("", "h1", "witness"); s.see("h1") }, 0},
		{"gossip misses all under a leader", "before", func(s *site) { s.see("h1", "h1", "witness") }, 0},
		{"the daemon restarts", "before", func(*site) {}, 0},
		{"a recovery", "after", func(s *site) { s.mu.Lock(); s.raft.Recovered = true; s.mu.Unlock() }, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inSite(t, func(s *site) {
				h2 := s.start("h2", tt.boot)
				s.run(func(ctx context.Context) error { return h2.Watch(ctx, s.gossip) })
				tt.before(s)
				s.see("h2", "h1")
				s.expect(h2, "h1", tt.want, tt.want > 0) // also before it is written
				s.run(h2.Lead)
				s.expect(h2, "h1", tt.want, tt.want > 0)
				s.expect(h2, "witness", 0, false)
				if list, err := s.store.List(prefix, "", 0, 0); err != nil || (len(list.KVs) > 0) != (tt.want > 0) {
					s.t.Errorf("there are %d records: %v", len(list.KVs), err)
				}
			})
		})
	}
}

func TestTheNextLeaderCountsOn(t *testing.T) {
	inSite(t, func(s *site) {
		first, next := s.start("h2", "after"), s.start("h2", "before")
		s.expect(first, "h1", 0, true) // an island
		s.see("h2")
		stop := s.run(first.Lead)
		pass(2*time.Minute + step/2)
		stop()
		s.run(next.Lead)
		s.expect(next, "h1", 3*time.Minute, true)
		pass(3 * time.Minute)
		s.expect(next, "h1", 0, false)
		revision := s.store.Revision()
		if pass(time.Hour); s.store.Revision() != revision {
			t.Error("the leader still writes")
		}
	})
}

func TestAPeerEndsItsOwnWait(t *testing.T) {
	inSite(t, func(s *site) {
		leader, h1 := s.start("h2", "after"), s.start("h1", "before")
		s.see("h2")
		s.run(leader.Lead)
		var reported, resumed atomic.Bool
		s.run(func(ctx context.Context) error { return h1.Return(ctx, Progress{reported.Load, resumed.Load}) })
		pass(3*time.Minute + time.Second)
		s.expect(leader, "h1", 2*time.Minute, true)
		reported.Store(true)
		pass(time.Second)
		s.expect(leader, "h1", Wait, false) // for its disks
		resumed.Store(true)
		pass(time.Second)
		s.expect(leader, "h1", 0, false)
	})
}

func TestAPeerThatHasBootedCatchesUpBeforeItStartsPods(t *testing.T) {
	for _, tt := range []struct {
		name, boot, leader string
		missing            []string
		want               time.Duration
	}{
		{"only its daemon has restarted", "before", "", nil, 0},
		{"it catches up", "after", "h1", nil, 0},
		{"no leader reaches it", "after", "", nil, catchUpTime},
		{"it is an island", "after", "", []string{"h1", "witness"}, meetTime},
	} {
		inSite(t, func(s *site) {
			s.raft.Leader, s.raft.Missing = tt.leader, tt.missing
			h2, began := s.start("h2", tt.boot), time.Now()
			s.run(func(ctx context.Context) error { return h2.Watch(ctx, s.gossip) })
			if h2.AwaitState(s.t.Context()); time.Since(began) != tt.want {
				t.Errorf("%s: it waits for %v, want %v", tt.name, time.Since(began), tt.want)
			}
		})
	}
}
