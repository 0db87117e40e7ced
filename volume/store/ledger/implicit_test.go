package ledger

import (
	"errors"
	"fmt"
	"testing"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// afterRound is the entry of a volume with one copy that keeps up, and one that has been away since snapshot a.
func afterRound(previous, head string) lifecycle.Entry {
	return lifecycle.Entry{Head: lifecycle.Position{Epoch: 1, Snapshot: head},
		Lineage: &lifecycle.Lineage{Heads: []string{"a", previous, head}, Acked: map[string]string{"h2": previous, "away": "a"}}}
}

func TestRolledForward(t *testing.T) {
	e := rolledForward(afterRound("c", "d"), []string{"a", "x", "y"})
	if got := fmt.Sprint(e.Head.Epoch, e.Head.Snapshot, *e.Lineage); got != "1y{[a c d x y] map[away:a h2:y]}" {
		t.Error(got)
	}
}

// A save that fails may have reached the disk.
func TestNothingIsImplicitAfterAFailedSave(t *testing.T) {
	var saved Content
	var failure error
	l := New(Content{Entries: map[string]lifecycle.Entry{"v": afterRound("c", "d")}}, func(c Content) error {
		saved = c
		return failure
	})
	fail := func(implicit bool) {
		failure = errors.New("no answer")
		if l.setImplicit(implicit, "v") == nil {
			t.Fatal("nothing was saved")
		}
		failure = nil
	}
	fail(true)
	if must(t, l.Settle("v")); saved.Implicit["v"] {
		t.Error("the next snapshot would count by itself")
	}
	must(t, l.setImplicit(true, "v"))
	fail(false)
	if next := afterRound("d", "e"); l.advance(lifecycle.Commit{
		Heads: map[string]lifecycle.Position{"v": next.Head}, Lineages: map[string]*lifecycle.Lineage{"v": next.Lineage},
	}) {
		t.Error("a crash would lose the head")
	}
}
