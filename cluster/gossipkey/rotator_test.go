package gossipkey

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cluster/identity/identitytest"
	"github.com/rundigitalplatform/rookery/raftstore"
)

type startedStore struct{ *raftstore.Memory }

func (startedStore) Started() <-chan struct{} {
	started := make(chan struct{})
	close(started)
	return started
}

// site is a cluster over one store. Each of its peers acts as the leader, which must do no harm.
type site struct {
	t        *testing.T
	store    startedStore
	registry *cluster.Registry
	peers    map[string]*member
	mu       sync.Mutex // for the members' keys and up
}

type member struct {
	*Rotator
	site *site
	dir  string
	stop func()
	wake chan struct{}
	keys [][]byte // that gossip has
	up   bool
}

func (m *member) SetKeys(keys [][]byte) error {
	m.site.mu.Lock()
	defer m.site.mu.Unlock()
	m.keys = keys
	return nil
}

func (m *member) Member(name string) (cluster.Member, bool) {
	m.site.mu.Lock()
	defer m.site.mu.Unlock()
	if other := m.site.peers[name]; other != nil && other.up {
		return cluster.Member{State: cluster.StateAlive}, true
	}
	return cluster.Member{}, false
}

func (m *member) Changed() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

func newSite(t *testing.T) *site {
	first := identitytest.New(t, "a")
	s := &site{t: t, store: startedStore{raftstore.NewMemory()}, peers: map[string]*member{}}
	s.registry = cluster.NewRegistry(s.store, first.Settings())
	for _, id := range []*identity.Identity{first, identitytest.Join(t, first, "b"), identitytest.Join(t, first, "c")} {
		s.peers[id.Name()] = &member{site: s, dir: id.Dir(), wake: make(chan struct{}, 1)}
	}
	for _, m := range s.peers {
		m.start(0)
		t.Cleanup(func() { m.stop() })
	}
	synctest.Wait()
	return s
}

// start reads the identity from the disk, as after a crash. The peer follows the store only after a delay.
func (m *member) start(delay time.Duration) {
	id, err := identity.Load(m.dir)
	if err != nil {
		m.site.t.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	m.Rotator = New(id, m.site.store, m.site.registry, m, log)
	self := func() cluster.Peer {
		return cluster.Peer{Name: id.Name(), Fingerprint: id.Fingerprint(), Forms: cluster.Forms, GossipKeys: id.GossipKeys().Serial}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for _, run := range []func(context.Context) error{m.Lead, m.Follow, func(ctx context.Context) error { return m.site.registry.Announce(ctx, self, m.wake, log) }} {
		wg.Go(func() {
			time.Sleep(delay)
			if err := run(ctx); err != nil && ctx.Err() == nil {
				m.site.t.Error(err)
			}
		})
	}
	set := func(up bool) {
		m.site.mu.Lock()
		defer m.site.mu.Unlock()
		m.up, m.keys = up, id.GossipKeys().Keys
	}
	set(true)
	m.stop = func() { set(false); cancel(); wg.Wait() }
}

// deaf names two living peers of which one cannot read the other's gossip.
func (s *site) deaf() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for from, a := range s.peers {
		for to, b := range s.peers {
			if a.up && b.up && !slices.ContainsFunc(b.keys, func(key []byte) bool { return bytes.Equal(key, a.keys[0]) }) {
				return fmt.Sprintf("%s cannot read %s", to, from)
			}
		}
	}
	return ""
}

func TestRotationWithCrashes(t *testing.T) {
	for seed := range uint64(5) {
		synctest.Test(t, func(t *testing.T) {
			s, fate := newSite(t), rand.New(rand.NewPCG(seed, 0))
			old := s.peers["a"].id.GossipKey()
			if err := s.peers["a"].Rotate(t.Context()); err != nil {
				t.Fatal(err)
			}
			for range 30 {
				if m := s.peers[string(rune('a'+fate.IntN(9)))]; m != nil && m.up {
					m.stop()
				} else if m != nil {
					m.start(0)
				}
				time.Sleep(time.Duration(fate.IntN(1000)) * time.Millisecond)
				if synctest.Wait(); s.deaf() != "" {
					t.Fatalf("seed %d: %s", seed, s.deaf())
				}
			}
			for _, m := range s.peers {
				m.stop()
				m.start(0)
			}
			time.Sleep(time.Minute)
			synctest.Wait()
			for name, m := range s.peers {
				if p, err := m.Progress(); err != nil || p.Step != Done || len(m.keys) != 1 || bytes.Equal(m.keys[0], old) || s.deaf() != "" {
					t.Errorf("seed %d: %s has %d keys at %+v, %v", seed, name, len(m.keys), p, err)
				}
			}
		})
	}
}

func TestRotationWaitsForTheLivingOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.peers["b"].stop()
		s.peers["c"].stop()
		s.peers["b"].start(time.Minute)
		if err := s.peers["a"].Rotate(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"{spread 1 [b] [c]}", "{done 3 [] [c]}"} {
			time.Sleep(50 * time.Second)
			if p, err := s.peers["a"].Progress(); err != nil || fmt.Sprint(p) != want || s.deaf() != "" {
				t.Errorf("%v, %v, want %s; %s", p, err, want, s.deaf())
			}
		}
	})
}
