// Package plan decides which peer sends alerts, and what it tells whom and when. It is a state machine without I/O
// and without a clock; package alert feeds it and carries out its actions. docs/design/alerts.md has the protocol.
package plan

import "time"

const (
	// blip is how long a leader may be unknown before that counts as a lost quorum: an election is shorter.
	blip = 5 * time.Second
	// agree is the time in which peers that reach each other come to see the same problems (10 s), and a margin.
	agree = 15 * time.Second
)

// Receiver is somebody who is told.
type Receiver struct {
	Name  string
	Least string // severity; empty: Warning
}

// Rules are the user's settings, as far as decisions depend on them.
type Rules struct {
	Receivers []Receiver
	Heartbeat time.Duration // between two; 0: none
	Batch     time.Duration // between the messages of a storm
	Damping   time.Duration // how long a flapping problem has to be gone before it ends
}

// View is what a peer sees at one moment.
type View struct {
	Now      time.Time // with a monotonic reading
	Problems []Problem
	Known    bool     // Problems can be relied on
	Leader   bool     // a living leader is known
	Peers    []string // the others that gossip says are alive, without witnesses
	Rules    Rules
}

// Actions are what a peer has to do after a step.
type Actions struct {
	// Save: the ledger has changed, and is written before anything else is done.
	Save bool
	// Exchange are peers that are sent [Machine.Note]. Each is answered with [Machine.Exchanged].
	Exchange []string
	// Deliver are messages to send. Each is answered with [Machine.Delivered].
	Deliver []Delivery
	// Wake is when the next step is due if nothing happens until then; 0: never.
	Wake time.Duration
}

// Machine is one peer's part. It is not safe for concurrent use. Every call that changes it is followed by a step.
type Machine struct {
	self, writer, run string

	ledger  Ledger
	unsaved bool
	version uint64 // rises with all that the other peers have to hear
	role    role
	links   map[string]*link
	outlets map[string]*outlet     // by receiver; "" is the heartbeat
	ends    map[string][]time.Time // by problem: when it has ended of late
	gone    map[string]time.Time   // by incident: since when a flapping problem is not seen

	view View
	wake time.Duration
}

// New returns the machine of the peer self, with the ledger that it had saved. writer is unique to that copy of the
// ledger, for all time and all sites; run is unique to this process.
func New(self, writer, run string, saved Ledger) *Machine {
	return &Machine{
		self: self, writer: writer, run: run, ledger: saved.clone(), version: 1,
		links: map[string]*link{}, outlets: map[string]*outlet{}, ends: map[string][]time.Time{}, gone: map[string]time.Time{},
	}
}

// Ledger returns a copy of the ledger.
func (m *Machine) Ledger() Ledger { return m.ledger.clone() }

// Step takes what the peer sees, and returns what it has to do.
func (m *Machine) Step(v View) (a Actions) {
	m.view, m.wake = v, 0
	m.followPeers()
	m.followRules()
	m.followQuorum()
	m.elect()
	if m.acting() {
		m.record()
		m.tidy()
	}
	if m.acting() { // not after a change: the others hear of an incident before a receiver does
		a.Deliver = m.deliveries()
	}
	a.Exchange = m.exchanges()
	a.Save, m.unsaved = m.unsaved, false
	a.Wake = m.wake
	return a
}

// reached tells whether a time has come, and has the machine woken then if not.
func (m *Machine) reached(t time.Time) bool {
	if !t.After(m.view.Now) {
		return true
	}
	if left := t.Sub(m.view.Now); m.wake == 0 || left < m.wake {
		m.wake = left
	}
	return false
}

// changed notes a change of the ledger that this peer has made.
func (m *Machine) changed() {
	m.unsaved = true
	m.version++
}

// write puts an incident into the ledger, as a new one if key is empty.
func (m *Machine) write(key string, in incident) {
	in.Written = m.ledger.next(m.writer)
	if key == "" {
		key = in.Written.key()
	}
	if in.Stage != m.ledger.Incidents[key].Stage {
		in.Order = in.Written.Count
	}
	m.ledger.Incidents[key] = in.clone()
	m.changed()
}
