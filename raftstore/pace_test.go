package raftstore_test

import (
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/raftstore/rafttest"
)

// word is what gossip says of who lives.
type word struct {
	mu   sync.Mutex
	dead map[string]bool
	told []chan struct{}
}

func (w *word) alive(peer string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.dead[peer]
}

func (w *word) subscribe() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	ch := make(chan struct{}, 1)
	w.told = append(w.told, ch)
	return ch
}

func (w *word) say(peer string, alive bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.dead[peer] = !alive
	for _, ch := range w.told {
		select {
		case ch <- struct{}{}:
		default:
		}
	}
}

func (w *word) tune(c *raftstore.Config) {
	c.Alive, c.Subscribe = w.alive, w.subscribe
	patient(c)
}

func heartbeatTimeout(p *rafttest.Peer) time.Duration {
	return p.Raft().ReloadableConfig().HeartbeatTimeout
}

func eventuallyRests(t *testing.T, c *rafttest.Cluster) {
	t.Helper()
	for _, p := range c.Peers() {
		rafttest.Eventually(t, p.Name+" rests", func() bool { return heartbeatTimeout(p) >= 2*time.Second })
	}
}

func TestTimeoutsAreShortWithoutLeader(t *testing.T) {
	w := &word{dead: map[string]bool{}}
	c := rafttest.NewCluster(t, w.tune, "a", "b", "c")
	eventuallyRests(t, c)

	old := c.Leader()
	c.Kill(old)
	w.say(old.Name, false)
	for _, p := range c.Peers() {
		rafttest.Eventually(t, p.Name+" looks for a leader", func() bool {
			return heartbeatTimeout(p) == 1200*time.Millisecond || p.Status().Leader != old.Name
		})
	}
	if _, err := write(c.Leader(), "k", "x"); err != nil {
		t.Error(err)
	}
	eventuallyRests(t, c) // the new leader lives
	c.Revive(old.Name)
	w.say(old.Name, true)
	eventuallyRests(t, c)
	c.Agree()
}

// Without gossip's word, heartbeats alone tell that the leader is gone.
func TestLeaderIsMissedWithoutWord(t *testing.T) {
	w := &word{dead: map[string]bool{}}
	c := rafttest.NewCluster(t, w.tune, "a", "b", "c")
	eventuallyRests(t, c)
	c.Kill(c.Leader())
	if _, err := write(c.Leader(), "k", "x"); err != nil {
		t.Error(err)
	}
}

// A leader that is heard is not replaced, whatever gossip says.
func TestFalseWordOfDeath(t *testing.T) {
	w := &word{dead: map[string]bool{}}
	calm := func(c *raftstore.Config) { // a pause of the machine is not what this is about
		w.tune(c)
		c.HeartbeatTimeout, c.LeaderLease = 1900*time.Millisecond, 1900*time.Millisecond
		c.ElectionTimeout = c.HeartbeatTimeout
	}
	c := rafttest.NewCluster(t, calm, "a", "b", "c")
	eventuallyRests(t, c)
	l := c.Leader()
	term := l.Status().Term
	w.say(l.Name, false)
	time.Sleep(3 * time.Second) // nothing happens, which cannot be waited for
	for _, p := range c.Peers() {
		if s := p.Status(); s.Term != term || s.Leader != l.Name {
			t.Errorf("%s: term %d with leader %q, was %d with %s", p.Name, s.Term, s.Leader, term, l.Name)
		}
		if got := heartbeatTimeout(p); got < 2*time.Second {
			t.Errorf("%s: looks for another leader after %s", p.Name, got)
		}
	}
}

// paced runs f on a cluster at rest, in pretended time. The first name leads.
func paced(t *testing.T, names []string, f func(*testing.T, *rafttest.Cluster, *rafttest.Lines, *word)) {
	inBubble(t, func(t *testing.T) {
		lines, w := rafttest.NewLines(rand.New(rand.NewPCG(1, 1))), &word{dead: map[string]bool{}}
		c := rafttest.NewClusterOver(t, lines, inMemory(t), w.tune, names...)
		time.Sleep(10 * time.Second)
		f(t, c, lines, w)
	})
}

func TestLeaderIsQuietWhileNobodyIsMissing(t *testing.T) {
	paced(t, []string{"a", "b", "c"}, func(t *testing.T, c *rafttest.Cluster, _ *rafttest.Lines, w *word) {
		leader, follower := c.Leader(), c.Peers()["b"]
		term := leader.Status().Term
		for _, step := range []struct {
			alive bool
			want  time.Duration
		}{{true, 4 * time.Second}, {false, 2 * time.Second}, {true, 4 * time.Second}} {
			w.say("c", step.alive)
			time.Sleep(time.Minute)
			if l, f := heartbeatTimeout(leader), heartbeatTimeout(follower); l != step.want || f != 2*time.Second {
				t.Errorf("c alive: %v; the leader's timeout is %s, a follower's %s", step.alive, l, f)
			}
		}
		if got := c.Leader().Status().Term; got != term {
			t.Errorf("term %d, was %d", got, term)
		}
	})
}

// Those whose turn comes last lack the leader's last write, so one of the first must be elected.
func TestElectionAmongUnequalLogs(t *testing.T) {
	for _, names := range [][]string{{"a", "b", "c"}, {"a", "b", "c", "d", "e"}} {
		paced(t, names, func(t *testing.T, c *rafttest.Cluster, lines *rafttest.Lines, w *word) {
			cut := func(names []string) {
				for _, name := range names {
					lines.Set("a", name, rafttest.Weather{Dead: true})
					lines.Set(name, "a", rafttest.Weather{Dead: true})
				}
			}
			cut(names[len(names)/2+1:])
			if _, err := write(c.Leader(), "k", "x"); err != nil {
				t.Fatal(err)
			}
			cut(names[1:])
			time.Sleep(1200 * time.Millisecond)
			w.say("a", false)
			time.Sleep(time.Second) // less than an election timeout
			if got := c.Peers()["b"].Status().Leader; got == "" || got == "a" {
				t.Errorf("%d voters: the leader is %q a second after word of its death", len(names), got)
			}
		})
	}
}

func TestLonePeerLeadsAtOnce(t *testing.T) {
	paced(t, []string{"a"}, func(t *testing.T, c *rafttest.Cluster, _ *rafttest.Lines, _ *word) {
		c.Halt(c.Leader())
		began := time.Now()
		c.Start("a", false)
		c.Leader()
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("it waited for %s", took)
		}
	})
}
