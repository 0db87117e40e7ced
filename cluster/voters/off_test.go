package voters

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestPlanOfPeersThatAreOff(t *testing.T) {
	for _, tc := range []struct{ name, state, want string }{
		{"two of three", "a:voter,alive b:voter,alive,off c:voter,alive,off", "demote c; demote b"},
		{"one of three", "a:voter,alive b:voter,alive,off c:voter,alive", "demote b; demote c"},
		{"the leader too", "a:voter,alive,off b:voter,alive,off c:voter,alive", "transfer leadership c; demote b; demote a"},
		{"one has gone already", "a:voter,alive b:voter,dead,off c:voter,alive,off", "demote b; demote c"},
		{"one was shut down before", "a:voter,alive b:voter,dead c:voter,alive,off", "demote b; demote c"},
		{"the leader after that", "a:voter,alive,off b:voter,dead c:voter,alive", "transfer leadership c; demote b; demote a"},
		{"the voter of two", "a:voter,alive,off b:replica,alive", "promote b; transfer leadership b; demote a"},
		{"one of four", "a:voter,alive b:voter,alive,off c:voter,alive d:replica,alive", "promote d; demote b"},
		{"the quorum needs it", "a:voter,alive b:voter,alive,off c:voter,dead d:replica,dead", ""},
		{"a witness", "a:voter,alive,off b:voter,alive,witness c:voter,alive", "transfer leadership c; demote a; demote b"},
		{"only a witness would be left", "a:voter,alive,off b:voter,alive,witness c:voter,dead", ""},
		{"all", "a:voter,alive,off b:voter,alive,off c:voter,alive,off", ""},
		{"they still run", "a:voter,alive b:replica,alive,off c:replica,alive,off", ""},
		{"one is back", "a:voter,alive b:replica,alive c:replica,dead,off", ""},
	} {
		var got []string
		for s := parse(t, tc.state); len(Plan(s)) > 0 && len(got) < 10; {
			c := Plan(s)[0]
			got, s = append(got, c.Kind.String()+" "+c.Name), apply(s, c)
		}
		if text := strings.Join(got, "; "); text != tc.want {
			t.Errorf("%s:\n got %q\nwant %q", tc.name, text, tc.want)
		}
	}
}

func votersOf(servers []Server) (names []string) {
	for _, s := range servers {
		if s.Voter {
			names = append(names, s.Name)
		}
	}
	return names
}

// walk is a site in which only a bare majority learns of each configuration, so that peers miss their own demotion.
type walk struct {
	Snapshot
	*rand.Rand
	log  [][]string     // the voters of each configuration
	have map[string]int // the last one that each peer has
}

// step commits the next change; false: there is none.
func (w *walk) step() bool {
	plan := Plan(w.Snapshot)
	if len(plan) == 0 {
		return false
	}
	w.Snapshot = apply(w.Snapshot, plan[0])
	voters := votersOf(w.Servers)
	w.have[w.Self], w.log = len(w.log), append(w.log, voters)
	lack := majority(len(voters)) - 1
	for _, i := range w.Perm(len(w.Peers)) {
		if p := w.Peers[i]; lack > 0 && p.Alive && p.Name != w.Self && slices.Contains(voters, p.Name) {
			w.have[p.Name], lack = w.have[w.Self], lack-1
		}
	}
	return true
}

// rival names a peer that could be elected by its own configuration while a majority of the voters goes on without it.
func (w *walk) rival() string {
	current := w.log[len(w.log)-1]
	for _, p := range w.Peers {
		own := w.log[w.have[p.Name]]
		outside, inside := 0, 0 // of the current voters
		for _, name := range own {
			switch {
			case w.have[name] > w.have[p.Name]: // a longer log refuses
			case slices.Contains(current, name):
				inside++
			default:
				outside++
			}
		}
		if slices.Contains(own, p.Name) && outside+min(inside, len(current)-majority(len(current))) >= majority(len(own)) {
			return p.Name
		}
	}
	return ""
}

// Peers go as soon as they have no vote, and return at any moment.
func TestWalkOfGoingAndReturning(t *testing.T) {
	const three = "a:voter,alive b:voter,alive c:voter,alive"
	sites := []string{
		"a:voter,alive b:replica,alive", three, three + ",witness", three + " d:replica,alive,witness",
		three + " d:voter,alive e:voter,alive",
	}
	for seed := range 500 {
		w := walk{Snapshot: parse(t, sites[seed%len(sites)]), Rand: rand.New(rand.NewPCG(uint64(seed), 0))}
		w.log, w.have = [][]string{votersOf(w.Servers)}, map[string]int{}
		for range 200 {
			p := &w.Peers[w.IntN(len(w.Peers))]
			stays := func(o Peer) bool { return o.Name != p.Name && !o.Off && !o.Witness }
			switch w.IntN(5) {
			case 0:
				p.Off = !p.Witness && slices.ContainsFunc(w.Peers, stays)
			case 1:
				p.Alive = !p.Off || slices.Contains(votersOf(w.Servers), p.Name)
			case 2:
				p.Alive, p.Off = true, false
			default:
				if !w.step() {
					w.checkSettled(t, seed)
				}
			}
			if healthy, _, needed := quorum(w.Snapshot); healthy < needed || w.rival() != "" {
				t.Fatalf("seed %d: %d of %d needed votes, rival %q: %v", seed, healthy, needed, w.rival(), w.log)
			}
		}
	}
}

func (w *walk) checkSettled(t *testing.T, seed int) {
	voters, on := votersOf(w.Servers), 0
	for _, p := range w.Peers {
		if p.Off && slices.Contains(voters, p.Name) || p.Witness && p.Name == w.Self {
			t.Fatalf("seed %d: %s must not vote or lead: %+v", seed, p.Name, w.Snapshot)
		}
		if !p.Off {
			on++
		}
	}
	if len(voters) != Wanted(on) || len(w.Servers) != len(w.Peers) {
		t.Fatalf("seed %d: %d peers are on: %v", seed, on, w.Servers)
	}
}

func TestReconcilerShrinksAndGrowsBack(t *testing.T) {
	g := newGroup(t, "a", "b", "c")
	g.expect("[a* b* c*]")
	g.change(func() { g.records[0].Off, g.records[1].Off = true, true })
	g.expect("[a b c*]")
	g.change(func() { g.records[0].Off, g.records[1].Off = false, false })
	g.expect("[a* b* c*]")
}
