package lifecycle

import (
	"cmp"
	"time"
)

// Memories are what a peer knows of volumes since its process began, by name. Its methods note what has happened.
type Memories map[string]*Memory

// Memory is that of one volume. Times of 0 are never.
type Memory struct {
	Head    string        // the snapshot that Checked is about
	Checked time.Duration // when the files were last known to be that
	Final   bool          // they still are: no pod has had them since
	Apart   bool          // see [Action]
	Rest    time.Duration // how long snapshots that are slow want to be apart
	Acks    map[string]Ack
	// Bases are snapshots on which transfers build. Whoever sends keeps them up to date.
	Bases []string
	// Began is the newest snapshot that there was when the process began. A copy that has a later one shows that this
	// peer's disk was set back.
	Began string
	// Found is when the disk returned, if it has been away since the process began. Began is of that time then.
	Found     time.Duration
	compared  map[string]Position // the heads that peers had before they got one from this process
	opened    bool                // a pod has been given the files
	firstHead string              // the first one that this process has taken
	seeded    time.Duration       // when this process gave it its first data

	Size    int64         // that the files were given
	Changed time.Duration // when this peer was last given a head, or began to write
	NoRoom  time.Duration // when it last refused a snapshot for lack of room
	blocked time.Duration // since when it refuses all of the volume, which would fit in the place of its copy
	// Shortfall is that of the last heads that this peer was offered.
	Shortfall Shortfall

	// Unservable is when [Serve] was last given up, and serveFailures how often it has failed in a row.
	Unservable    time.Duration
	serveFailures int

	Asker string        // a peer whose pod waits for the volume
	Asked time.Duration // when it last said so
}

// Ack is what another peer has of a volume.
type Ack struct {
	Head    Position
	At      time.Duration // when that, with the journal after it, was last all that there was
	Heard   time.Duration // when the peer last said so
	Offered bool          // it may have got a head from this process
	// Failing and Failed are the first and the last of the syncs that have failed since one has succeeded.
	Failing, Failed time.Duration

	firstOffer, lastOffer string // of the heads that it has been offered since it acknowledged one
	refused               bool   // it has refused the last commit
}

// Of is a volume's memory, to be changed.
func (m Memories) Of(name string) *Memory {
	if m[name] == nil {
		m[name] = &Memory{Acks: map[string]Ack{}}
	}
	return m[name]
}

func (m Memories) get(name string) Memory {
	if m[name] == nil {
		return Memory{}
	}
	return *m[name]
}

// check notes that the files were a snapshot at a time.
func (m *Memory) check(head string, at time.Duration) {
	m.Head, m.Checked = head, at
	for peer, ack := range m.Acks {
		if ack.Head.Snapshot == head {
			ack.At = at
			m.Acks[peer] = ack
		}
	}
}

// Opened notes that a pod was given a volume's files.
func (m Memories) Opened(name string, now time.Duration) {
	m.Of(name).opened = true
	if mem := m.Of(name); mem.Final {
		mem.check(mem.Head, now)
		mem.Final = false
	}
}

// Done notes an action on this peer's disk that has succeeded. local is what there was when it was planned, and
// heads are those of its volumes now.
func (m Memories) Done(a Action, local []Local, heads []Position) {
	for i, name := range a.Volumes {
		mem := m.Of(name)
		switch a.Kind {
		case Snapshot, Seal:
			mem.check(heads[i].Snapshot, a.At)
			mem.Final, mem.Apart = a.Final, a.Apart
			if heads[i].Snapshot != local[i].Head.Snapshot {
				mem.firstHead = cmp.Or(mem.firstHead, heads[i].Snapshot)
			}
		case Activate:
			mem.Size, mem.Changed, mem.Checked, mem.Final = a.Sizes[i], a.At, 0, false
			if local[i].Writable || heads[i].Snapshot == "" || a.Replays(i) {
				continue // the files have more than the head
			}
			for _, peer := range a.InSync {
				if mem.Acks[peer].At == 0 {
					mem.Acks[peer] = Ack{Head: Position{Snapshot: heads[i].Snapshot}}
				}
			}
			mem.check(heads[i].Snapshot, a.At)
			mem.Final = true
		case Resize:
			mem.Size = a.Sizes[i]
		case Retire, Discard, Salvage, Seed:
			if delete(m, name); a.Kind == Seed {
				m.Of(name).seeded = a.At
			}
			if a.Compare {
				m.Of(name).Began, m.Of(name).Found = heads[i].Snapshot, a.At
			}
		}
	}
}

// Offering notes that the commit of a [Sync] is on its way, and Refused that it has come back.
func (m Memories) Offering(a Action) { m.offer(a, true) }

// Refused: see [Memories.Offering].
func (m Memories) Refused(a Action) { m.offer(a, false) }

func (m Memories) offer(a Action, offered bool) {
	for name, head := range a.Commit.Heads {
		ack := m.Of(name).Acks[a.Peer]
		if began := a.Commit.Began[name]; began != "" && began == m.Of(name).Began {
			ack.Offered = offered
		}
		ack.firstOffer, ack.lastOffer, ack.refused = cmp.Or(ack.firstOffer, head.Snapshot), head.Snapshot, !offered
		m.Of(name).Acks[a.Peer] = ack
	}
}

// Synced notes a [Sync] that has succeeded.
func (m Memories) Synced(a Action, now time.Duration) {
	for name, head := range a.Commit.Heads {
		mem := m.Of(name)
		ack := Ack{Head: head, At: a.At, Heard: now, Offered: true}
		if mem.Head == head.Snapshot {
			ack.At = max(ack.At, mem.Checked)
		}
		if before := mem.Acks[a.Peer]; before.Head == head && before.Heard != 0 { // its journal may have more
			ack.At = max(ack.At, before.At)
		}
		mem.Acks[a.Peer] = ack
	}
}

// A peer refuses a volume once syncs have failed for refusingAfter, and until none has for refusingFor.
const refusingAfter, refusingFor = 15 * time.Second, 10 * time.Minute

// Failed notes a [Sync] that has not succeeded.
func (m Memories) Failed(a Action, now time.Duration) {
	for _, name := range a.Volumes {
		ack := m.Of(name).Acks[a.Peer]
		if ack.Failing == 0 || now-ack.Failed > refusingFor {
			ack.Failing = now
		}
		ack.Failed = now
		m.Of(name).Acks[a.Peer] = ack
	}
}

// hopeless is the number of failures of [Serve] after which pods may go on without a journal. It takes a pod's third
// attempt to start.
const hopeless = 7

// Served notes the result of a [Serve].
func (m Memories) Served(a Action, failed bool, now time.Duration) {
	for _, name := range a.Volumes {
		mem := m.Of(name)
		if mem.serveFailures++; !failed {
			mem.serveFailures, mem.Unservable = 0, 0
		} else if mem.serveFailures >= hopeless {
			mem.Unservable = now
		}
	}
}

// Cured notes that a volume is no longer damaged here. The syncs that it has failed, those of its whole group, say
// nothing of their peers.
func (m Memories) Cured(name string) {
	for peer, cured := range m.get(name).Acks {
		for _, mem := range m {
			if ack, ok := mem.Acks[peer]; ok && ack.Failed == cured.Failed {
				ack.Failing, ack.Failed = 0, 0
				mem.Acks[peer] = ack
			}
		}
	}
}

// Received notes that this peer has accepted a commit. What it knew as a primary is over.
func (m Memories) Received(c Commit, now time.Duration) {
	for name := range c.Heads {
		delete(m, name)
		m.Of(name).Changed = now
	}
}

// Blocked notes whether a snapshot that is sent to this peer has room only in the place of its copy of the volume.
func (m Memories) Blocked(name string, is bool, now time.Duration) {
	if is {
		m.Of(name).blocked = cmp.Or(m.Of(name).blocked, now)
	} else if m[name] != nil {
		m[name].blocked = 0
	}
}

// Doubt has a peer asked again what it holds: it was away, and its disk may be another one.
func (m Memories) Doubt(peer string) {
	for _, mem := range m {
		if ack, ok := mem.Acks[peer]; ok {
			ack.Heard, ack.Failing, ack.Failed = 0, 0, 0
			mem.Acks[peer] = ack
		}
	}
}
