package raftstore

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestOnlyAppliedEntriesThatDifferAreAFork(t *testing.T) {
	log := raft.NewInmemStore()
	if err := log.StoreLogs([]*raft.Log{{Index: 5, Term: 2, Data: []byte("ours")}, {Index: 6, Term: 2}, {Index: 7, Term: 2}}); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct{ index, term, want uint64 }{
		"sent twice":      {6, 2, 0},
		"never committed": {7, 3, 0},
		"compacted":       {4, 3, 0},
		"other data":      {5, 2, 5},
		"applied":         {6, 3, 6},
	} {
		if got := lastConflict(log, []*raft.Log{{Index: c.index, Term: c.term}}, 6); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}
