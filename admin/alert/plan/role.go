package plan

import (
	"slices"
	"time"
)

// Standing is what decides whether a peer is the sender.
type Standing struct {
	Able    bool `json:"able"`    // it has settings, and knows the problems
	Quorum  bool `json:"quorum"`  // it is on the side of the leader
	Sending bool `json:"sending"` // it claims to be the sender
}

// rank prefers a peer with a quorum, then the one that is the sender already.
func (s Standing) rank() (n int) {
	if !s.Able {
		return 0
	}
	if s.Quorum {
		n += 2
	}
	if s.Sending {
		n++
	}
	return n + 1
}

// role is this peer's standing, and its history.
type role struct {
	Standing
	configured  bool      // it has had settings since it started
	leaderLost  time.Time // zero: there is one
	quorumSince time.Time
	alarmSince  time.Time // since when the problems say that there is no quorum, although a leader is known
	claimed     time.Time
	doubt       time.Time // since when it waits for another sender to act; zero: it does not
}

func (m *Machine) stand(s Standing) {
	if s != m.role.Standing {
		m.role.Standing = s
		m.version++
	}
}

func (m *Machine) followQuorum() {
	v, r, s := m.view, &m.role, m.role.Standing
	set := len(v.Rules.Receivers) > 0 || v.Rules.Heartbeat > 0
	r.configured = r.configured || set
	if v.Leader {
		r.leaderLost = time.Time{}
	} else if r.leaderLost.IsZero() {
		r.leaderLost = v.Now
	}
	if set && !v.Leader {
		m.reached(v.Now.Add(time.Second)) // nothing announces the end of an election
	}
	alarm := slices.ContainsFunc(v.Problems, func(p Problem) bool { return p.ID == QuorumID })
	if !alarm || !v.Leader {
		r.alarmSince = time.Time{}
	} else if r.alarmSince.IsZero() {
		r.alarmSince = v.Now
	}
	s.Able = set && v.Known
	s.Quorum = !alarm && (v.Leader || s.Quorum && v.Now.Sub(r.leaderLost) < blip)
	if s.Quorum && !r.Quorum {
		r.quorumSince = v.Now
	}
	m.stand(s)
}

// steady tells whether this peer has had a quorum for so long that what it sees is true of the site.
func (m *Machine) steady() bool {
	return m.role.Quorum && m.view.Leader && m.reached(m.role.quorumSince.Add(agree))
}

// Sender is the peer that sends or is about to, as far as this one knows; "" if none can.
func (m *Machine) Sender() string {
	best, rank := "", m.role.rank()
	if rank > 0 {
		best = m.self
	}
	for name, l := range m.links {
		if r := l.standing.rank(); r > rank || r == rank && name < best {
			best, rank = name, r
		}
	}
	return best
}

// elect claims the role when nobody else has it, and gives it up only between two deliveries.
func (m *Machine) elect() {
	s, best := m.role.Standing, m.Sender() == m.self
	switch {
	case s.Sending && !best && !m.delivering():
		s.Sending = false
		clear(m.outlets)
		clear(m.gone)
	case !s.Sending && best && m.unopposed():
		s.Sending, m.role.claimed = true, m.view.Now
	}
	m.stand(s)
}

// unopposed tells whether every peer that answers has heard all that this one has to say, and does not claim the role.
func (m *Machine) unopposed() bool {
	for _, l := range m.links {
		if l.standing.Sending || l.failures == 0 && l.heard < m.version {
			return false
		}
	}
	return true
}

func (m *Machine) acting() bool { return m.role.Sending && m.Sender() == m.self && m.unopposed() }
