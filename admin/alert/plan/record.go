package plan

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

const (
	// A problem flaps when it begins after it has ended flapEnds times within flapWindow.
	flapEnds   = 3
	flapWindow = 15 * time.Minute
	// maxEnded bounds the queue, beside one incident for each problem that lasts.
	maxEnded = 500
)

// problems are those of the view that raise an alert, by ID.
func (m *Machine) problems() map[string]Problem {
	all := map[string]Problem{}
	for _, p := range m.view.Problems {
		if stageOf(p.Severity) > stageOf(all[p.ID].Severity) {
			all[p.ID] = p
		}
	}
	return all
}

// record makes the ledger say what the sender sees.
func (m *Machine) record() {
	seen, open := m.problems(), map[string]bool{}
	for _, key := range m.ledger.inOrder() {
		in := m.ledger.Incidents[key]
		if in.Stage == ended {
			continue
		}
		open[in.Problem.ID] = open[in.Problem.ID] || !in.CutOff
		if p, lasts := seen[in.Problem.ID]; lasts {
			m.update(key, in, p)
		} else if m.over(key, in) {
			in.Stage, in.Ended = ended, cmp.Or(m.gone[key], m.view.Now)
			if i := slices.IndexFunc(m.view.Problems, func(p Problem) bool { return p.Ends == in.Problem.ID }); i >= 0 {
				in.Ending = m.view.Problems[i].What
			}
			delete(m.gone, key)
			m.noteEnd(in.Problem.ID, m.view.Now)
			m.write(key, in)
		}
	}
	oldestFirst := func(a, b Problem) int { return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.ID, b.ID)) }
	for _, p := range slices.SortedFunc(maps.Values(seen), oldestFirst) {
		if !open[p.ID] && m.begins(p) {
			in := incident{Problem: p, Peer: m.self, Stage: stageOf(p.Severity), Told: map[string]stage{}}
			in.Flapping = m.view.Rules.Damping > 0 && m.endsWithin(p.ID, flapWindow) >= flapEnds
			m.address(in)
			m.write("", in)
		}
	}
}

// trusted tells whether this peer may speak of a problem. Without a quorum it sees the others as dead and their pods
// as lost, which says nothing of the site.
func (m *Machine) trusted(id string) bool { return id == QuorumID || m.steady() }

// caughtUp tells whether this peer has had the time to see what the sender before it saw.
func (m *Machine) caughtUp() bool { return m.reached(m.role.claimed.Add(agree)) }

func (m *Machine) begins(p Problem) bool {
	if p.ID == QuorumID {
		// With a leader it is the remains of one that is over, unless it stays: that leader does not work.
		return !m.view.Leader || m.reached(m.role.alarmSince.Add(3*agree))
	}
	return m.steady() && (m.endsWithin(p.ID, 2*agree) == 0 || m.caughtUp())
}

// update follows a problem that lasts: its severity may rise, and there may be a new receiver.
func (m *Machine) update(key string, in incident, p Problem) {
	if !m.trusted(p.ID) {
		return
	}
	delete(m.gone, key)
	worse := stageOf(p.Severity) > in.Stage
	if worse {
		p.Since = in.Problem.Since
		in.Problem, in.Stage = p, stageOf(p.Severity)
	}
	if m.address(in) || worse {
		m.write(key, in)
	}
}

// over tells whether an incident ends whose problem is not seen.
func (m *Machine) over(key string, in incident) bool {
	if in.Problem.ID == QuorumID {
		if !m.view.Leader {
			return false
		}
	} else if !m.steady() || !m.caughtUp() {
		return false
	}
	if !in.Flapping {
		return true
	}
	if _, noted := m.gone[key]; !noted {
		m.gone[key] = m.view.Now
	}
	return m.reached(m.gone[key].Add(m.view.Rules.Damping))
}

// address adds the receivers that an incident is meant for, and tells whether there were new ones.
func (m *Machine) address(in incident) (added bool) {
	for _, r := range m.view.Rules.Receivers {
		if _, has := in.Told[r.Name]; !has && in.Stage >= stageOf(r.Least) && in.Problem.ID != ReceiverPrefix+r.Name {
			in.Told[r.Name], added = untold, true
		}
	}
	return added
}

func (m *Machine) noteEnd(id string, now time.Time) {
	maps.DeleteFunc(m.ends, func(_ string, at []time.Time) bool { return now.Sub(at[len(at)-1]) > flapWindow })
	at := append(m.ends[id], now)
	m.ends[id] = at[max(0, len(at)-flapEnds):]
}

func (m *Machine) endsWithin(id string, d time.Duration) (n int) {
	for _, at := range m.ends[id] {
		if m.view.Now.Sub(at) <= d {
			n++
		}
	}
	return n
}

// tidy removes the incidents whose end all have been told, and the oldest ones of a queue that is full.
func (m *Machine) tidy() {
	if !m.role.Quorum {
		return // its settings may be outdated, and lack a receiver
	}
	var waiting []string
	for _, key := range m.ledger.inOrder() {
		in := m.ledger.Incidents[key]
		switch {
		case in.Stage != ended:
		case !slices.ContainsFunc(m.view.Rules.Receivers, func(r Receiver) bool { return in.owes(r.Name) }):
			delete(m.ledger.Incidents, key)
			m.changed()
		case in.Problem.ID != droppedID:
			waiting = append(waiting, key)
		}
	}
	for _, key := range waiting[:max(0, len(waiting)-maxEnded)] {
		m.drop(key)
	}
}

// drop removes an incident that still waits. One incident tells its receivers that some are missing.
func (m *Machine) drop(key string) {
	lost, noticeKey := m.ledger.Incidents[key], ""
	notice := incident{Peer: m.self, Stage: ended, Told: map[string]stage{}, Problem: Problem{
		ID: droppedID, Severity: Warning, Since: lost.Problem.Since,
		What: "the queue of alerts was full: the oldest problems that have ended are left out", Do: "see what is wrong now: `rookery status`",
	}}
	for _, k := range m.ledger.inOrder() {
		if in := m.ledger.Incidents[k]; in.Problem.ID == droppedID {
			noticeKey, notice = k, in
		}
	}
	for receiver := range lost.Told {
		if lost.owes(receiver) {
			notice.Told[receiver] = untold
		}
	}
	notice.Ended = lost.Ended
	delete(m.ledger.Incidents, key)
	m.write(noticeKey, notice)
}
