package volumes

import (
	"math/rand/v2"
	"strings"

	"github.com/rundigitalplatform/rookery/test/internal/halfdead"
)

// The verbs of a walk beside those that take a peer away.
const (
	move     = "move"
	grow     = "grow"
	scale    = "scale to 0"
	drain    = "drain"
	restart  = "restart"
	blackout = "blackout without" // all peers crash, and one stays off
	outdate  = "outdate the copy" // its peer is off for longer than the bound, and returns as the primary crashes
)

// role names a peer by what it is to the volumes when an action begins.
type role string

const (
	primary   role = "the primary"
	secondary role = "the copy's peer"
	bystander role = "the third peer"
)

// action is one verb.
type action struct {
	verb  string
	role  role    // that it is done to; "" for verbs of the ledger
	brief bool    // the peer returns before a failover is due
	luck  float64 // 0 to 1: when in the interval it happens, which claim is named

	fault *halfdead.Fault // that the verb names, if any
}

func (a action) String() string {
	text := strings.TrimSpace(a.verb + " " + string(a.role))
	if a.brief {
		text += ", briefly"
	}
	return text
}

// step is one to three actions, after which all is undone.
type step struct {
	actions []action
	reverse bool // the last one is undone first
}

func (s step) String() string {
	var all []string
	for _, a := range s.actions {
		all = append(all, a.String())
	}
	return strings.Join(all, "; ")
}

// kind is the row of the step in the figures.
func (s step) kind() string {
	if len(s.actions) > 1 {
		return "several in a row"
	}
	return s.String()
}

// choices are the actions, each as often as it is to be drawn.
func choices(fragile bool) (all []action) {
	add := func(weight int, a action) {
		for range weight {
			all = append(all, a)
		}
	}
	add(5, action{verb: move, role: secondary})
	add(5, action{verb: move, role: bystander})
	add(8, action{verb: grow})
	add(8, action{verb: scale})
	add(5, action{verb: drain, role: primary})
	add(1, action{verb: drain, role: secondary})
	add(3, action{verb: restart, role: primary})
	add(2, action{verb: restart, role: secondary})
	for _, verb := range []string{down, downPods, cut, kill, crash} {
		add(3, action{verb: verb, role: primary})
		add(1, action{verb: verb, role: primary, brief: true})
		add(1, action{verb: verb, role: secondary})
		add(1, action{verb: verb, role: secondary, brief: true})
	}
	add(2, action{verb: blackout, role: primary})
	add(1, action{verb: blackout, role: secondary})
	add(1, action{verb: outdate})
	if fragile {
		for _, f := range halfdead.Faults() {
			add(2, action{verb: f.String(), role: primary, fault: &f})
			add(1, action{verb: f.String(), role: secondary, fault: &f})
		}
	}
	return all
}

// plan is the walk of a seed. Fewer steps are the beginning of more.
func plan(seed, steps int, fragile bool) (walk []step) {
	random, all := rand.New(rand.NewPCG(uint64(seed), 0)), choices(fragile)
	draw := func() action {
		a := all[random.IntN(len(all))]
		a.luck = random.Float64()
		return a
	}
	for range steps {
		s, more := step{actions: []action{draw()}, reverse: random.IntN(3) == 0}, 0
		switch first := s.actions[0]; {
		case first.verb == scale: // volumes without a pod take other paths, and it is quick
			more = min(random.IntN(4), 2)
		case !first.whole() && random.IntN(3) == 0:
			more = 1
		}
		for len(s.actions) <= more {
			a, podless := draw(), s.actions[0].verb == scale
			if podless && random.IntN(2) == 0 { // what a person scales to 0 for
				a = []action{{verb: move, role: secondary, luck: a.luck}, {verb: grow, luck: a.luck}}[len(s.actions)-1]
			}
			if !a.whole() && (a.verb != scale || !podless) {
				s.actions = append(s.actions, a)
			}
		}
		walk = append(walk, s)
	}
	return walk
}

// whole actions may involve several peers, and are a step by themselves.
func (a action) whole() bool { return a.verb == blackout || a.verb == outdate || a.fault != nil }
