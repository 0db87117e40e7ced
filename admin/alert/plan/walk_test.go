package plan

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"
)

var seeds = flag.Uint64("seeds", 20, "how many walks")

// life is that of one problem of a walk.
type life struct {
	ended time.Duration // 0: it lasts
	owed  bool          // it has lasted through a calm time with a quorum
}

// TestWalk breaks peers, the network and receivers at random. With an odd seed, faults come at any moment. With an
// even one they come only while no message is on its way, and then nothing may be told twice.
func TestWalk(t *testing.T) {
	all := []uint64{175} // a peer that was cut off dies between telling that and noting it
	for seed := range *seeds {
		all = append(all, seed)
	}
	for _, seed := range all {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := newSite(t, seed, 3+2*int(seed/2%2))
			s.play("add b")
			lives := s.walk(seed%2 == 0)
			for _, p := range s.peers {
				if s.world.side[p.name] = 0; p.machine == nil {
					s.start(p.name)
				}
			}
			s.play("up a, up b, 9m")
			for _, r := range s.rules.Receivers {
				s.checkTold(r.Name, lives, seed%2 == 0)
			}
			s.checkRest()
		})
	}
}

func (s *site) walk(careful bool) map[string]*life {
	lives := map[string]*life{}
	for i := range 60 {
		lasting := slices.Sorted(maps.Keys(s.world.problems))
		switch n := s.rand.IntN(10); {
		case n < 2 || n < 4 && len(lasting) == 0:
			id := fmt.Sprint("p", i)
			s.world.problems[id], lives[id] = Warning, &life{}
		case n == 2:
			s.world.problems[lasting[0]] = Critical
		case n == 3:
			id := lasting[s.rand.IntN(len(lasting))]
			delete(s.world.problems, id)
			lives[id].ended = s.now
		case n == 4:
			name := s.rules.Receivers[s.rand.IntN(2)].Name
			s.down[name] = !s.down[name]
		default:
			for careful && s.now < s.active+2*tick {
				s.run(tick)
			}
			s.fault()
		}
		pause := tick << s.rand.IntN(9)
		if careful {
			pause += 5 * time.Second // until gossip has told, and peers have exchanged
		}
		s.run(pause)
		if pause > time.Minute && slices.ContainsFunc(s.peers, func(p *simPeer) bool { return s.quorum(s.world, p.name) }) {
			for id := range s.world.problems {
				lives[id].owed = true
			}
		}
	}
	return lives
}

func (s *site) fault() {
	p := s.peers[s.rand.IntN(len(s.peers))]
	if sender := s.sender(); sender != "" && s.rand.IntN(3) == 0 {
		p = s.peer(sender)
	}
	switch n := s.rand.IntN(4); {
	case p.machine == nil:
		s.start(p.name)
	case s.world.side[p.name] != 0:
		s.world.side[p.name] = 0
	case n == 0:
		s.kill(p.name)
	case n == 1:
		s.kill(p.name)
		s.start(p.name)
	default:
		s.world.side[p.name] = 2*n - 5 // with a way out, or without
	}
}

func (s *site) checkTold(receiver string, lives map[string]*life, once bool) {
	last, said, problems := map[string]told{}, map[string]bool{}, map[string]bool{}
	for _, e := range s.told {
		if e.receiver != receiver {
			continue
		}
		id := e.Problem.ID
		if e.stage >= last[e.Incident].stage {
			last[e.Incident] = e
		}
		l, real := lives[id]
		switch what := fmt.Sprint(id, e.stage); {
		case id == QuorumID: // each side of a partition speaks for itself
		case !real:
			s.t.Errorf("%s heard of %s, which only a peer without a quorum saw", receiver, id)
		case e.stage == ended && (l.ended == 0 || e.at < l.ended):
			s.t.Errorf("%s heard at %s that %s has ended, while it lasted", receiver, e.at, id)
		case once && said[what]:
			s.t.Errorf("%s heard again at %s: %s %s", receiver, e.at, e.State, id)
		default:
			said[what], problems[id] = true, true
		}
	}
	for id, l := range lives {
		if (l.owed || l.ended == 0) && !problems[id] {
			s.t.Errorf("%s never heard of %s", receiver, id)
		}
	}
	for _, e := range last {
		if severity := s.world.problems[e.Problem.ID]; e.stage != ended && (severity == "" || e.Problem.Severity != severity) {
			s.t.Errorf("the last that %s heard of %s, at %s: %s, %s", receiver, e.Problem.ID, e.at, e.State, e.Problem.Severity)
		}
	}
}

// checkRest wants all ledgers to hold only what lasts, and no peer to wake, write or talk.
func (s *site) checkRest() {
	steps, writes := s.steps, s.writes
	if s.run(5 * time.Minute); s.steps != steps || s.writes != writes {
		s.t.Errorf("at rest there were %d steps and %d writes", s.steps-steps, s.writes-writes)
	}
	for _, p := range s.peers {
		for _, in := range p.machine.ledger.Incidents {
			if in.Stage == ended || s.world.problems[in.Problem.ID] == "" {
				s.t.Errorf("%s still has %+v", p.name, in)
			}
		}
	}
}
