package lifecycle

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

// TestPlaced: who gets the copies of a volume of 10 GB that is on h1. Nodes are NAME[:COPIES][/ROOM IN GB][!], ! is for one that has
// not been Ready for an hour.
func TestPlaced(t *testing.T) {
	for _, c := range []struct {
		name, nodes, has, inSync, copies, want string
		asked                                  bool
	}{
		{name: "the one with the fewest", nodes: "h1 h2:3/50 h3:1/50 h4:2/50", want: "h3", asked: true},
		{name: "the same number", nodes: "h1 h3/50 h2/50", want: "h2", asked: true},
		{name: "a full disk", nodes: "h1 h2/1 h3:5/50", want: "h3", asked: true},
		{name: "just enough room", nodes: "h1 h2/10 h3:1/50", want: "h2", asked: true},
		{name: "nobody has room for all", nodes: "h1 h2/4 h3:7/9 h4/1", want: "h3", asked: true},
		{name: "a peer of an earlier version does not say", nodes: "h1 h2 h3:1/50", want: "h2", asked: true},
		{name: "two copies", nodes: "h1 h2/1 h3:5/50 h4/50", copies: "2", want: "h4,h3", asked: true},
		{name: "no choice", nodes: "h1 h2/1", want: "h2"},
		{name: "no choice for two copies", nodes: "h1 h3/1 h2/1", copies: "2", want: "h2,h3"},
		{name: "nobody else", nodes: "h1", want: ""},
		{name: "a copy that is there stays", nodes: "h1 h2:9/0 h3/50", has: "h2", want: "h2"},
		{name: "its peer is gone for long", nodes: "h1 h2! h3/1 h4/50", has: "h2", want: "h4", asked: true},
		{name: "the home is no copy", nodes: "h1 h2/50 h3/50", has: "h1", want: "h2", asked: true},
		{name: "one copy too many", nodes: "h1 h2/50 h3/50", has: "h3,h2", want: "h3"},
		{name: "of too many, the one in sync stays", nodes: "h1 h2/50 h3/50", has: "h3,h2", inSync: "h2", want: "h2"},
		{name: "nothing changes without the primary", nodes: "h1! h2! h3/50", has: "h2", want: "h2"},
	} {
		v, free := &View{Peers: map[string]Peer{}}, map[string]int64{}
		names := func(list string) []string { return strings.FieldsFunc(list, func(r rune) bool { return r == ',' }) }
		v.Records = []Record{{Name: "data", Made: true, About: About{Size: 10}, Wanted: 1 + len(c.copies), Copies: names(c.has)}}
		v.Records[0].History, v.Records[0].InSync = []Epoch{{Number: 1, Primary: "h1"}}, names(c.inSync)
		for _, text := range strings.Fields(c.nodes) {
			text, away := strings.CutSuffix(text, "!")
			text, room, says := strings.Cut(text, "/")
			name, copies, _ := strings.Cut(text, ":")
			v.Peers[name] = Peer{Alive: !away, Ready: !away, Absent: away}
			n, _ := strconv.Atoi(copies)
			for range n {
				v.Records = append(v.Records, Record{Name: "other", Ending: true, Copies: []string{name}, State: State{History: []Epoch{{}}}})
			}
			if says {
				free[name], _ = strconv.ParseInt(room, 10, 64)
			}
		}
		actions, got := Place(v), names(c.has)
		asked := len(actions) > 0 && actions[0].Kind == AskRoom
		if v.Room = free; asked {
			actions = Place(v)
		}
		if len(actions) > 0 {
			got = actions[0].Records[0].Copies
		}
		if !slices.Equal(got, names(c.want)) || asked != c.asked {
			t.Errorf("%s: %v, not %v; peers were asked: %v", c.name, got, c.want, asked)
		}
	}
}

func TestTheTargetIsACopyUntilTheMoveIsCalledOff(t *testing.T) {
	v := pair("")
	v.Records[0].Target, v.Records[0].Copies = "h3", []string{"h2", "h3"}
	if r := only(t, Place(v), Write).Records[0]; r.Name != "log" || !slices.Equal(r.Copies, []string{"h2", "h3"}) {
		t.Errorf("during the move it writes %+v", r)
	}
	v.Records[0].Target = ""
	if r := only(t, Place(v), Write).Records[0]; !slices.Equal(r.Copies, []string{"h2"}) {
		t.Errorf("after it, it writes %+v", r)
	}
}

func TestACopyLeavesAStoreThatCannotBeOpened(t *testing.T) {
	v := &View{Self: "h2", Synced: true, Broken: true, Room: map[string]int64{}, Peers: map[string]Peer{}}
	for _, name := range []string{"h1", "h2", "h3"} {
		v.Peers[name] = Peer{Alive: true, Ready: true}
	}
	v.Records = []Record{{Name: "data", Made: true, Wanted: 1, Copies: []string{"h2"},
		State: State{History: []Epoch{{Number: 1, Primary: "h1"}}, Damaged: []string{"h2"}}}}
	step := func(plan func(*View) []Action, storeless, copies string) {
		t.Helper()
		v.Records = only(t, plan(v), Write).Records
		if r := v.Records[0]; strings.Join(r.Storeless, " ") != storeless || strings.Join(r.Copies, " ") != copies {
			t.Fatalf("%v have no store and %v copies, want %q and %q", r.Storeless, r.Copies, storeless, copies)
		}
	}
	step(Plan, "h2", "h2")
	if len(v.Records[0].Damaged) == 0 {
		t.Error("a peer that cannot see its files says that they are whole")
	}
	step(Place, "h2", "h3 h2")
	v.Records[0].InSync = []string{"h3"}
	step(Place, "h2", "h3")
	v.Broken = false
	step(Plan, "", "h3")
}
