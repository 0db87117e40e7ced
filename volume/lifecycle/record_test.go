package lifecycle

import "testing"

// 1: a ─ b ─ c ─ d
// 2:     └── e ─ f ─ g
// 3:             └── h      nobody had a copy of this epoch
// 4:             └── i ─ j
func TestDescends(t *testing.T) {
	r := Record{Made: true, State: State{History: []Epoch{
		{Number: 1, From: Position{0, "a"}}, {Number: 2, From: Position{1, "b"}}, {Number: 3, From: Position{2, "f"}}, {Number: 4, From: Position{2, "f"}},
	}}}
	restored := r.Promoted(Promotion{Epoch: Epoch{Number: 5, From: Position{0, "d"}, Source: "kept"}})
	short := Record{State: State{History: r.History[2:]}}
	for _, c := range []struct {
		name string
		r    *Record
		p    Position
		want bool
	}{
		{"of this epoch", &r, Position{4, "j"}, true},
		{"where it has branched", &r, Position{2, "f"}, true},
		{"two branches before", &r, Position{1, "a"}, true},
		{"after the first branch, though earlier than the last", &r, Position{1, "c"}, false},
		{"after the last branch", &r, Position{2, "g"}, false},
		{"of an epoch that was left out", &r, Position{3, "h"}, false},
		{"that epoch without a change", &r, Position{3, "f"}, true},
		{"of a later epoch than the record knows", &r, Position{9, "z"}, false},
		{"a copy from before there were epochs", &r, Position{0, "c"}, true},
		{"files of unknown descent", &r, Position{Foreign, "c"}, false},
		{"such files without a change", &r, Position{Foreign, "b"}, true},
		{"what a restore has replaced", &restored, Position{4, "i"}, false},
		{"what is not remembered", &short, Position{1, "a"}, false},
	} {
		if got := c.r.Descends(c.p); got != c.want {
			t.Errorf("%s: %t", c.name, got)
		}
	}
}

func TestEachVolumeOfAGroupIsToldOfItsOwnCopy(t *testing.T) {
	state := State{History: []Epoch{{Number: 1, Primary: "a"}}}
	heads := map[string]Position{"config": {1, "old"}, "data": {1, "new"}}
	p := newPlanner(&View{Peers: map[string]Peer{"b": {Alive: true}}, Reports: map[string]Report{"b": {Heads: heads}}})
	p.choose(group{{Name: "config", State: state}, {Name: "data", State: state}}, []string{"b"})
	for name, head := range heads {
		if e := p.actions[0].EventOf(name); e.Snapshot != head.Snapshot {
			t.Errorf("%s: %+v", name, e)
		}
	}
}
