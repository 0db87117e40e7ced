package lifecycle

import (
	"testing"
	"time"
)

// The copy on c has been replaced. Its primary has had it as a copy, or was rolled back to before that.
func TestAReplacedCopyIsKeptIfItsPrimaryDoesNotKnowIt(t *testing.T) {
	for acked, want := range map[string]Kind{"c": Discard, "b": Salvage} {
		r := &Record{Name: "d"}
		r.Copies, r.History = []string{"b"}, []Epoch{{Number: 1, Primary: "a"}}
		at := func(id string) Entry {
			return Entry{Head: Position{Epoch: 1, Snapshot: id}, Lineage: &Lineage{Heads: []string{id}, Acked: map[string]string{acked: "20"}}}
		}
		p := newPlanner(&View{
			Self: "c", Local: map[string]Local{"d": {Entry: at("20")}},
			Reports: map[string]Report{"a": {Entries: map[string]Entry{"d": at("30")}}},
		})
		if p.dropSurplus(group{r}, group{r}); len(p.actions) != 1 || p.actions[0].Kind != want {
			t.Errorf("acknowledged by %s: %+v, want %s", acked, p.actions, want)
		}
	}
}

// The report is of another volume that has just left for the same peer, which did not have this one's last head then.
func TestAHandedOverCopyIsNotJudgedByAnEarlierReport(t *testing.T) {
	for asked, want := range map[int]Kind{1: Ask, 2: Salvage} {
		r := &Record{Name: "d"}
		r.History = []Epoch{{Number: 1, Primary: "b"}, {Number: 2, Primary: "a", From: entryAt("20").Head}}
		p := newPlanner(&View{
			Self: "b", Local: map[string]Local{"d": {Entry: entryAt("20")}},
			Reports: map[string]Report{"a": {Entries: map[string]Entry{"d": entryAt("10")}, Epochs: map[string]int{"d": asked}}},
		})
		if p.dropSurplus(group{r}, group{r}); len(p.actions) != 1 || p.actions[0].Kind != want {
			t.Errorf("asked in epoch %d: %+v, want %s", asked, p.actions, want)
		}
	}
}

func TestAnOutdatedCopyMakesRoomForItself(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*View, *Record)
		want   Kind
	}{
		"it fits only once":         {func(*View, *Record) {}, Discard},
		"it is in sync":             {func(_ *View, r *Record) { r.InSync = []string{"b"} }, ""},
		"another peer gets a copy":  {func(_ *View, r *Record) { r.Copies = []string{"b", "c"} }, ""},
		"it is to be promoted":      {func(_ *View, r *Record) { r.Promote = "b" }, ""},
		"the primary is away":       {func(v *View, _ *Record) { v.Peers["a"] = Peer{} }, ""},
		"the primary sends no more": {func(v *View, _ *Record) { v.Now += time.Minute }, ""},
		"it has just been refused":  {func(v *View, _ *Record) { v.Memory["d"].blocked = v.Now }, ""},
		"the primary was set back":  {func(v *View, _ *Record) { v.Reports["a"].Entries["d"] = entryAt("10") }, Salvage},
	} {
		r := Record{Name: "d", Made: true, Copies: []string{"b"}, Wanted: 1, State: State{History: []Epoch{{Number: 1, Primary: "a"}}}}
		v := &View{
			Self: "b", Now: time.Hour, Synced: true, Peers: map[string]Peer{"a": {Alive: true}},
			Local:   map[string]Local{"d": {Entry: entryAt("20"), Snapshots: []string{"20"}}},
			Memory:  Memories{"d": {blocked: time.Minute, NoRoom: time.Hour}},
			Reports: map[string]Report{"a": {Entries: map[string]Entry{"d": entryAt("30")}}},
		}
		c.change(v, &r)
		v.Records = []Record{r}
		p, got := newPlanner(v), Kind("")
		if p.secondary(group{&r}); len(p.actions) > 0 {
			got = p.actions[len(p.actions)-1].Kind
		}
		if got != c.want {
			t.Errorf("%s: %+v, want %q", name, p.actions, c.want)
		}
	}
}

func entryAt(id string) Entry {
	return Entry{Head: Position{Epoch: 1, Snapshot: id}, Lineage: &Lineage{Heads: []string{id}, Acked: map[string]string{"b": "20"}}}
}
