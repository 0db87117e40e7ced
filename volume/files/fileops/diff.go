package fileops

import (
	"cmp"
	"io"
	"slices"
	"time"
)

// State says how a path differs between kept data and its live volume.
type State string

// The states. A file that both sides have changed is Older as a rule, so that may have lost writes too.
const (
	OnlyKept State = "only-kept"
	Newer    State = "newer"  // in the kept data
	Unlike   State = "unlike" // in kind; or of one time, but not in size, owner or mode
	Older    State = "older"
	OnlyLive State = "only-live"
)

// States are in the order of a [Difference]: first what the live volume lacks.
func States() []State { return []State{OnlyKept, Newer, Unlike, Older, OnlyLive} }

// maxChanges bounds the items of each State, and with that the memory of a comparison.
const maxChanges = 1000

// Difference is the answer to Diff.
type Difference struct {
	// Items are sorted by State, and then have the most recently modified first. Of each State there are 1,000 at most.
	Items []Change `json:"items"`
	// Counts are how many there are of each State, including those that Items leaves out.
	Counts map[State]int `json:"counts"`
}

// Change is a path that differs. A directory that only one side has is one Change.
type Change struct {
	Path  string `json:"path"`
	State State  `json:"state"`
	Kept  *Side  `json:"kept,omitempty"` // nil: nothing is there
	Live  *Side  `json:"live,omitempty"`
}

// Side is the total of what is at a path.
type Side struct {
	Kind     string    `json:"kind"`  // as of a File
	Files    int       `json:"files"` // without directories
	Size     int64     `json:"size"`
	Modified time.Time `json:"modified"` // the newest
}

func (s *Side) add(e entry) {
	if at := timeOf(e.Sec, e.Nsec); at.After(s.Modified) {
		s.Modified = at
	}
	if !e.isDir() {
		s.Files, s.Size = s.Files+1, s.Size+e.Size
	}
}

// Compare carries out Diff with two answers to Index, which it reads once, side by side. Files are compared as by
// [Summarize]; directories that both have, only by what is in them.
func Compare(keptIndex, liveIndex io.Reader) (Difference, error) {
	kept, live := newCursor(keptIndex), newCursor(liveIndex)
	found := changes{newest: map[State][]Change{}, counts: map[State]int{}}
	for cmp.Or(kept.err, live.err) == nil && !(kept.at.isEnd() && live.at.isEnd()) {
		k, l := kept.at, live.at
		switch order := comparePaths(k, l); {
		case order < 0:
			found.add(Change{Path: k.Path, State: OnlyKept, Kept: kept.take()})
		case order > 0:
			found.add(Change{Path: l.Path, State: OnlyLive, Live: live.take()})
		case k == l || k.isDir() && l.isDir():
			kept.advance()
			live.advance()
		default:
			found.add(Change{Path: k.Path, State: stateOf(k, l), Kept: kept.take(), Live: live.take()})
		}
	}
	if err := cmp.Or(kept.err, live.err); err != nil {
		return Difference{}, err
	}
	return found.difference(), nil
}

// stateOf is that of a path which both sides have.
func stateOf(kept, live entry) State {
	switch order := cmp.Or(cmp.Compare(kept.Sec, live.Sec), cmp.Compare(kept.Nsec, live.Nsec)); {
	case order == 0 || kindOf(kept.Mode) != kindOf(live.Mode):
		return Unlike
	case order > 0:
		return Newer
	}
	return Older
}

// changes counts all, and holds twice maxChanges of each State at most.
type changes struct {
	newest map[State][]Change
	counts map[State]int
}

func (all changes) add(c Change) {
	all.counts[c.State]++
	if all.newest[c.State] = append(all.newest[c.State], c); len(all.newest[c.State]) == 2*maxChanges {
		all.newest[c.State] = newestOf(all.newest[c.State])
	}
}

func newestOf(all []Change) []Change {
	modified := func(c Change) time.Time { return cmp.Or(c.Kept, c.Live).Modified }
	slices.SortFunc(all, func(a, b Change) int {
		return cmp.Or(modified(b).Compare(modified(a)), cmp.Compare(a.Path, b.Path))
	})
	return all[:min(len(all), maxChanges)]
}

func (all changes) difference() Difference {
	d := Difference{Items: []Change{}, Counts: all.counts}
	for _, state := range States() {
		d.Items = append(d.Items, newestOf(all.newest[state])...)
	}
	return d
}
