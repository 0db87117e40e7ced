package raftstore_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/raftstore/rafttest"
	"github.com/rundigitalplatform/rookery/raftstore/storetest"
)

// fetching is a cluster with frequent snapshots, whose peers know each other from their second start on.
func fetching(t *testing.T, lines *rafttest.Lines, dir string, names ...string) *rafttest.Cluster {
	formed := false
	defer func() { formed = true }()
	return rafttest.NewClusterOver(t, lines, dir, func(c *raftstore.Config) {
		c.SnapshotThreshold, c.TrailingLogs, c.SnapshotInterval = 40, 10, 2*time.Second
		if self := c.Name; formed {
			c.Others = func() []string {
				return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == self })
			}
		}
	}, names...)
}

// site is such a cluster, with a snapshot and a log after it.
type site struct {
	*rafttest.Cluster
	lines *rafttest.Lines
	names []string
}

// onSite runs a test in virtual time.
func onSite(t *testing.T, names []string, test func(*testing.T, site)) {
	dir := inMemory(t)
	inBubble(t, func(t *testing.T) {
		lines := rafttest.NewLines(rand.New(rand.NewPCG(0, 0)))
		s := site{fetching(t, lines, dir, names...), lines, names}
		for i := range 45 {
			storetest.Put(t, s.Leader(), fmt.Sprint("k", i), "value")
		}
		time.Sleep(5 * time.Second)
		storetest.Put(t, s.Leader(), "last", "the last value")
		s.Agree()
		test(t, s)
	})
}

var three = []string{"a", "b", "c"}

// cut pulls a peer's cable, or plugs it in.
func (s site) cut(name string, dead bool) {
	for _, other := range s.names {
		s.lines.Set(name, other, rafttest.Weather{Dead: dead})
		s.lines.Set(other, name, rafttest.Weather{Dead: dead})
	}
}

func (s site) halt(names ...string) {
	for _, name := range names {
		s.Halt(s.Peers()[name])
	}
}

// allHave wants a key on every peer that runs, or on none.
func (s site) allHave(t *testing.T, key string, want bool) {
	t.Helper()
	s.Agree()
	for name, p := range s.Peers() {
		if kv, _ := p.Get(key); (kv != nil) != want {
			t.Errorf("%s has %q: %v", name, key, !want)
		}
	}
}

// leaderless wants none of some peers to lead for a while.
func (s site) leaderless(t *testing.T, names ...string) {
	t.Helper()
	for range 1000 {
		for _, name := range names {
			if s.Peers()[name].IsLeader() {
				t.Fatalf("%s leads", name)
			}
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func rewrite(t *testing.T, path string, change func([]byte) []byte) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, change(data), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func tear(t *testing.T, c *rafttest.Cluster, name string) {
	rewrite(t, filepath.Join(c.Dir, name, "raft.db"), func(b []byte) []byte { return b[:10_000] })
}

func tornHead(b []byte) []byte { clear(b[:512]); return b }

func TestDamageIsHealedByTheOthers(t *testing.T) {
	replace := func(old, by string) func([]byte) []byte {
		return func(b []byte) []byte { return bytes.ReplaceAll(b, []byte(old), []byte(by)) }
	}
	for _, tt := range []struct {
		name, file string
		change     func([]byte) []byte
	}{
		{"empty log", "raft.db", func([]byte) []byte { return nil }},
		{"meta page", "raft.db", tornHead},
		{"entry", "raft.db", replace("the last value", "the lost value")},
		{"snapshot", "snapshots/*/state.bin", replace("value", "valve")},
		{"voters of a snapshot", "snapshots/*/meta.json", replace(`"Suffrage":0`, `"Suffrage":1`)},
	} {
		t.Run(tt.name, func(t *testing.T) {
			onSite(t, three, func(t *testing.T, s site) {
				s.halt("a")
				rewrite(t, one(t, filepath.Join(s.Dir, "a", tt.file)), tt.change)
				a := s.Start("a", false)
				if kv, _ := a.Get("last"); kv == nil || string(kv.Value) != "the last value" {
					t.Errorf("it has started with %+v", kv)
				}
				if r := a.Status().Repair; r == nil || !r.Fetched {
					t.Errorf("it tells %+v", r)
				}
				s.halt(s.Leader().Name) // the next one needs its vote
				storetest.Put(t, s.Leader(), "after", "x")
				s.allHave(t, "after", true)
			})
		})
	}
}

// Two peers have a write. One is away, and the other has forgotten it: that one must not make the third the leader.
func TestWhoHasForgottenDoesNotVote(t *testing.T) {
	onSite(t, three, func(t *testing.T, s site) {
		s.halt("c")
		storetest.Put(t, s.Leader(), "precious", "x")
		s.halt("a", "b")
		s.Start("c", false)

		tear(t, s.Cluster, "b")
		if err := s.Launch("b", false).Wait(); !errors.As(err, new(*raftstore.DamagedError)) {
			t.Fatalf("without a leader: %v", err)
		}
		one(t, filepath.Join(s.Dir, "b", "snapshots", "*")) // nothing was deleted

		if err := os.RemoveAll(filepath.Join(s.Dir, "b")); err != nil {
			t.Fatal(err)
		}
		s.Launch("b", false)
		s.leaderless(t, "b", "c")
		s.Start("a", false)
		s.allHave(t, "precious", true)
	})
}

// The leader is lost when a peer has found it, and has nothing from it yet.
func TestWhoFetchesDoesNotVote(t *testing.T) {
	onSite(t, three, func(t *testing.T, s site) {
		leader, torn, other := s.Leader().Name, s.Followers()[0].Name, ""
		s.halt(torn)
		other = s.Followers()[0].Name
		tear(t, s.Cluster, torn)
		s.lines.Set(leader, torn, rafttest.Weather{Delay: 100 * time.Millisecond})
		p := s.Launch(torn, false)
		rafttest.Eventually(t, "it has found the leader", func() bool { return p.Raft() != nil })
		s.cut(leader, true)
		s.leaderless(t, torn, other)
		s.halt(torn)
		s.Launch(torn, false)
		s.leaderless(t, torn, other)
		s.cut(leader, false)
		s.allHave(t, "last", true)
	})
}

func TestTornMetaPageOfAPeerThatIsAlone(t *testing.T) {
	onSite(t, []string{"a"}, func(t *testing.T, s site) {
		s.halt("a")
		rewrite(t, filepath.Join(s.Dir, "a", "raft.db"), tornHead)
		if r := s.Start("a", false).Status().Repair; r == nil || r.Fetched {
			t.Errorf("it tells %+v", r)
		}
		s.allHave(t, "last", true)
	})
}

// one is the newest file of a pattern.
func one(t *testing.T, pattern string) string {
	paths, err := filepath.Glob(pattern)
	if err != nil || len(paths) == 0 {
		t.Fatalf("%s: %v, %v", pattern, paths, err)
	}
	return paths[len(paths)-1]
}
