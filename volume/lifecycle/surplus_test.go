package lifecycle

import (
	"testing"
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
