package lifecycle

import "time"

// Kind is what an [Action] does.
type Kind string

// On this peer's disk. Whoever carries them out lets nobody else at the volumes meanwhile, pods that start included.
const (
	Seed     Kind = "seed"     // give the volume its first head: of Source, or empty
	Activate Kind = "activate" // make files of the heads, unless there are some, and note that they are writable in Epochs
	Snapshot Kind = "snapshot" // take new heads, all at one moment
	Seal     Kind = "seal"     // take the last heads of Epochs: nobody writes in these any more
	Retire   Kind = "retire"   // take a head of what the files have more, in Epochs, then delete the files
	Salvage  Kind = "salvage"  // keep the heads under names of their own as Kept, unless that is nil; delete the Diverged
	Resize   Kind = "resize"   // give the files About's size
	Prune    Kind = "prune"    // delete Snapshots
	Note     Kind = "note"     // note About, and Kept
	Discard  Kind = "discard"  // delete all that there is of the volume
	Serve    Kind = "serve"    // mount the files through a journal
	Unserve  Kind = "unserve"  // end that
)

// With others.
const (
	Sync    Kind = "sync"     // send Peer the snapshots of Commit, then Commit
	Write   Kind = "write"    // write Records in their order, until one fails
	Release Kind = "release"  // let the deletion of the record go on
	Ask     Kind = "ask"      // get Peer's Report
	AskRoom Kind = "ask room" // fill View.Room and View.Used
	Fence   Kind = "fence"    // put Peer into View.Fenced, as soon as its lease has ended
	Tell    Kind = "tell"     // only Event, once
)

// Action is a step. Each may fail or be cut off at any point, and is planned again for as long as it is needed.
// Those of one plan that have no volume in common are independent; of the others the earlier one comes first.
type Action struct {
	Kind    Kind
	Volumes []string
	Peer    string

	Epochs    []int  // by volume
	Diverged  []bool // by volume
	Sizes     []int64
	Source    Source
	Snapshots []string
	About     About
	Kept      *Kept
	Records   []Record
	Commit    Commit
	Ancestors map[string]*Lineage // of the heads that a snapshot or a seal takes, by volume

	// Replay names, for each volume of an activation, the data whose journal is replayed on the head; "" or nil: none is.
	Replay []string

	At     time.Duration // when the heads were, or are, all that there is
	Final  bool          // of a snapshot: no pod has the volumes
	Apart  bool          // of a snapshot: no pods use all of them together
	Urgent bool          // of a sync: a pod waits for it
	InSync []string      // of an activation: these peers have the heads
	// Compare has a sync send nothing, and ask for Peer's heads: see [Memories.Compared]. Of a seed it says that the
	// copies may be further. An ask with it is for [Report.Entries].
	Compare bool

	Event Event // is told of each volume when the action is done
}

// Flushes tells whether a peer that is being stopped should wait for the action: it records what a failover would lose,
// or it makes that nothing.
func (a Action) Flushes() bool {
	return a.Kind == Write || a.Kind == Unserve || a.Kind == Snapshot && a.Final || a.Kind == Sync && a.Urgent
}

// Replays reports whether the action replays a journal on the volume with an index.
func (a Action) Replays(i int) bool { return a.Replay != nil && a.Replay[i] != "" }

// Event is something that the owner of a claim is told.
type Event struct {
	Reason, Message string // both empty: nothing
	Warning         bool
	Snapshot        string // the copy that it is about, whose time is told too; "": none
	Lossless        bool   // that copy has a journal, so its time says nothing
}

// EventOf is the action's event for one of its volumes: each of a group goes on from a snapshot of its own.
func (a Action) EventOf(volume string) Event {
	e := a.Event
	for _, r := range a.Records {
		if r.Name == volume && e.Snapshot != "" {
			e.Snapshot = r.Epoch().From.Snapshot
		}
	}
	return e
}

func (p *planner) do(a Action) { p.actions = append(p.actions, a) }

func (p *planner) write(event Event, records ...Record) {
	a := Action{Kind: Write, Records: records, Event: event}
	for _, r := range records {
		a.Volumes = append(a.Volumes, r.Name)
	}
	if len(records) > 0 {
		p.do(a)
	}
}
