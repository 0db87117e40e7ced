package plan

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"
)

const tick = 250 * time.Millisecond

// world is the truth at one moment. Peers see it late.
type world struct {
	side     map[string]int // of the living peers; those of one side reach each other
	problems map[string]string
}

type simPeer struct {
	name    string
	machine *Machine // nil: dead
	disk    []byte
	clock   time.Time     // its time at the site's 0
	lag     time.Duration // of its problems
	started time.Duration
	view    View
	due     time.Duration // of the next step; 0: none
}

type told struct {
	Event
	at       time.Duration
	receiver string
}

// site simulates peers, their network and their receivers. A machine is stepped only when package alert would.
type site struct {
	t       *testing.T
	rand    *rand.Rand
	now     time.Duration
	peers   []*simPeer
	rules   Rules
	world   world
	history []world
	down    map[string]bool // receivers
	later   map[time.Duration][]func()

	told            []told
	messages, beats int
	steps, writes   int
	active          time.Duration // when something was last saved or on its way
}

func newSite(t *testing.T, seed uint64, peers int) *site {
	s := &site{
		t: t, rand: rand.New(rand.NewPCG(seed, 0)), down: map[string]bool{}, later: map[time.Duration][]func(){},
		rules: Rules{Receivers: []Receiver{{Name: "a"}}, Batch: time.Minute, Damping: 5 * time.Minute},
		world: world{side: map[string]int{}, problems: map[string]string{}},
	}
	for i := range peers {
		s.peers = append(s.peers, &simPeer{name: fmt.Sprint("h", i+1), disk: []byte("{}")})
		s.start(s.peers[i].name)
	}
	s.run(30 * time.Second)
	return s
}

func (s *site) peer(name string) *simPeer { return s.peers[name[1]-'1'] }

func (s *site) start(name string) {
	p, saved := s.peer(name), Ledger{}
	if err := json.Unmarshal(p.disk, &saved); err != nil {
		s.t.Fatal(err)
	}
	p.machine, p.started, p.due = New(name, name, fmt.Sprint(s.now), saved), s.now, s.now+tick
	p.clock = time.Unix(s.rand.Int64N(2e9), 0) // anything from 1970 on
	p.lag = 2*time.Second + time.Duration(s.rand.IntN(33))*tick
	s.world.side[name] = 0
}

func (s *site) kill(name string) {
	s.peer(name).machine = nil
	delete(s.world.side, name)
}

func (s *site) sender() string {
	for _, p := range s.peers {
		if p.machine != nil && p.machine.role.Sending && p.machine.role.Quorum {
			return p.name
		}
	}
	return ""
}

func (w world) reached(from string) (others []string) {
	side, alive := w.side[from]
	for _, name := range slices.Sorted(maps.Keys(w.side)) {
		if alive && name != from && w.side[name] == side {
			others = append(others, name)
		}
	}
	return others
}

func (s *site) quorum(w world, name string) bool { return len(w.reached(name))+1 > len(s.peers)/2 }

// ago is the world some time ago, but not before the peer has started.
func (s *site) ago(p *simPeer, d time.Duration) world {
	return s.history[max(s.now-d-tick, p.started)/tick]
}

// see gives a peer without a quorum none of the real problems, and a false one that lingers.
func (s *site) see(p *simPeer) View {
	v := View{Known: s.now-p.started > 10*time.Second, Peers: s.ago(p, p.lag/3).reached(p.name), Rules: s.rules}
	v.Leader = s.quorum(s.world, p.name) && len(v.Peers) >= len(s.peers)/2
	if w := s.ago(p, p.lag); s.quorum(w, p.name) {
		for _, id := range slices.Sorted(maps.Keys(w.problems)) {
			v.Problems = append(v.Problems, Problem{ID: id, Severity: w.problems[id]})
		}
	} else {
		v.Problems = append(v.Problems, Problem{ID: QuorumID, Severity: Critical})
	}
	if !s.quorum(s.ago(p, p.lag+3*time.Second), p.name) {
		v.Problems = append(v.Problems, Problem{ID: "phantom", Severity: Critical})
	}
	return v
}

func (s *site) run(d time.Duration) {
	for end := s.now + d; s.now < end; {
		s.history = append(s.history, world{side: maps.Clone(s.world.side), problems: maps.Clone(s.world.problems)})
		s.now += tick
		for _, f := range s.later[s.now] {
			f()
		}
		delete(s.later, s.now)
		for _, p := range s.peers {
			if p.machine == nil {
				continue
			}
			if v := s.see(p); p.due != 0 && p.due <= s.now || !reflect.DeepEqual(v, p.view) {
				p.view = v
				s.step(p, v)
			}
		}
	}
}

func (s *site) step(p *simPeer, v View) {
	v.Now = p.clock.Add(s.now)
	a := p.machine.Step(v)
	if s.steps, p.due = s.steps+1, 0; a.Wake > 0 {
		p.due = s.now + a.Wake
	}
	if a.Save {
		s.save(p)
	}
	for _, other := range a.Exchange {
		s.exchange(p, s.peer(other))
	}
	for _, d := range a.Deliver {
		s.deliver(p, d)
	}
}

func (s *site) save(p *simPeer) {
	data, err := json.Marshal(p.machine.Ledger())
	if err != nil {
		s.t.Fatal(err)
	}
	p.disk, s.writes, s.active = data, s.writes+1, max(s.active, s.now)
}

// after calls f a little later, if the peer still runs by then.
func (s *site) after(p *simPeer, f func(now time.Time)) {
	m, at := p.machine, s.now+tick*time.Duration(1+s.rand.IntN(2))
	s.active = max(s.active, at)
	s.later[at] = append(s.later[at], func() {
		if p.machine == m {
			f(p.clock.Add(s.now))
			p.due = s.now
		}
	})
}

func (s *site) exchange(from, to *simPeer) {
	note := from.machine.Note()
	reaches := func() bool { return slices.Contains(s.world.reached(from.name), to.name) }
	s.after(from, func(time.Time) {
		var answer *Note
		if reaches() {
			to.machine.Hear(to.clock.Add(s.now), note)
			s.save(to)
			answer, to.due = new(to.machine.Note()), s.now
		}
		s.after(from, func(now time.Time) {
			if !reaches() {
				answer = nil
			}
			from.machine.Exchanged(now, to.name, answer)
		})
	})
}

// deliver reaches receivers from every side but those with a negative number.
func (s *site) deliver(p *simPeer, d Delivery) {
	s.after(p, func(time.Time) {
		var err error
		switch {
		case s.down[d.Receiver] || s.world.side[p.name] < 0:
			err = errors.New("no way")
		case slices.ContainsFunc(d.Events, func(e Event) bool { return e.Problem.ID == "bad" }):
			err = answer{refused: true}
		case s.down["quota"]:
			err = answer{wait: time.Hour}
		case d.Receiver == "":
			s.beats++
		default:
			s.messages++
			for _, e := range d.Events {
				s.told = append(s.told, told{Event: e, at: s.now, receiver: d.Receiver})
			}
		}
		s.after(p, func(now time.Time) { p.machine.Delivered(now, d, err) })
	})
}

type answer struct {
	refused bool
	wait    time.Duration
}

func (answer) Error() string                   { return "no" }
func (a answer) Advice() (bool, time.Duration) { return a.refused, a.wait }
