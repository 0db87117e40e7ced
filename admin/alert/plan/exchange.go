package plan

import (
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// patience is how long a peer sees work undone before it asks whether the sender still answers.
const patience = 30 * time.Second

// Note is what two peers tell each other in an exchange.
type Note struct {
	Peer     string   `json:"peer"`
	Run      string   `json:"run"`
	Version  uint64   `json:"version"` // orders the notes of one run
	Standing Standing `json:"standing"`
	Ledger   Ledger   `json:"ledger"`
}

// link is what is known of another living peer.
type link struct {
	standing Standing // zero while it does not answer
	run      string
	version  uint64

	asked    uint64 // this peer's version in the exchange that is under way; 0: none is
	heard    uint64 // this peer's version in the last one that worked
	failures int
	retry    time.Time
}

// Note is what this peer has to say now. It shares nothing with the machine.
func (m *Machine) Note() Note {
	return Note{Peer: m.self, Run: m.run, Version: m.version, Standing: m.role.Standing, Ledger: m.ledger.clone()}
}

// Hear takes a note that another peer has sent. The answer is [Machine.Note].
func (m *Machine) Hear(now time.Time, n Note) {
	if l := m.links[n.Peer]; l != nil && (n.Run != l.run || n.Version >= l.version) {
		l.standing, l.run, l.version, l.retry = n.Standing, n.Run, n.Version, time.Time{}
	}
	before := m.ledger
	m.ledger = before.merged(n.Ledger)
	steady := m.role.Quorum && m.view.Leader && now.Sub(m.role.quorumSince) >= agree
	for key, in := range m.ledger.Incidents {
		if _, had := before.Incidents[key]; !had && steady && in.Problem.ID == QuorumID && in.Stage != ended {
			in.CutOff = true
			m.ledger.Incidents[key] = in
		}
	}
	for key, in := range before.Incidents {
		if after, has := m.ledger.Incidents[key]; in.Stage != ended && (!has || after.Stage == ended) {
			m.noteEnd(in.Problem.ID, now)
		}
	}
	if !reflect.DeepEqual(before, m.ledger) {
		m.unsaved = true
		if m.role.Sending {
			m.version++ // it is the one that passes things on
		}
	}
}

// Exchanged ends an exchange of [Actions]. answer is nil if there was none.
func (m *Machine) Exchanged(now time.Time, peer string, answer *Note) {
	if answer != nil {
		m.Hear(now, *answer)
	}
	l := m.links[peer]
	switch {
	case l == nil || l.asked == 0: // it has died meanwhile
	case answer == nil:
		l.failures++
		l.standing, l.asked, l.heard = Standing{}, 0, 0
		l.retry = now.Add(backoff.Delay(l.failures-1, time.Second, 5*time.Minute))
	default:
		l.heard, l.asked, l.failures = l.asked, 0, 0
	}
}

func (m *Machine) followPeers() {
	maps.DeleteFunc(m.links, func(name string, _ *link) bool { return !slices.Contains(m.view.Peers, name) })
	for _, name := range m.view.Peers {
		if m.links[name] == nil {
			m.links[name] = &link{}
		}
	}
}

// exchanges are the peers that have not heard the latest. At rest there are none.
func (m *Machine) exchanges() (peers []string) {
	if !m.role.configured {
		return nil
	}
	m.doubt()
	for _, name := range slices.Sorted(maps.Keys(m.links)) {
		if l := m.links[name]; l.asked == 0 && l.heard < m.version && m.reached(l.retry) {
			l.asked = m.version
			peers = append(peers, name)
		}
	}
	return peers
}

// doubt asks the others again while work stays undone: a sender may be alive in gossip, and out of reach all the same.
func (m *Machine) doubt() {
	r := &m.role
	switch {
	case !r.Able || m.acting() || !m.undone():
		r.doubt = time.Time{}
		return
	case r.doubt.IsZero():
		r.doubt = m.view.Now
	}
	if m.reached(r.doubt.Add(patience)) {
		r.doubt = m.view.Now
		m.reached(r.doubt.Add(patience))
		for name, l := range m.links {
			if l.standing.Sending || name == m.Sender() {
				l.heard = 0
			}
		}
	}
}

// undone tells whether a sender that saw what this peer sees would have something to do.
func (m *Machine) undone() bool {
	seen, open := m.problems(), map[string]bool{}
	for _, in := range m.ledger.Incidents {
		if in.Stage == ended || stageOf(seen[in.Problem.ID].Severity) > in.Stage ||
			slices.ContainsFunc(m.view.Rules.Receivers, func(r Receiver) bool { return in.owes(r.Name) }) {
			return true
		}
		open[in.Problem.ID] = true
	}
	return !maps.EqualFunc(seen, open, func(Problem, bool) bool { return true })
}
