package plan

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

const (
	gather = 2 * time.Second // problems with one cause come within this time, and make one message
	pace   = 5 * time.Second // between two messages to a receiver
	// A storm is stormMessages within stormWindow. Further messages are Rules.Batch apart.
	stormMessages = 5
	stormWindow   = 5 * time.Minute
	maxEvents     = 100 // in a message
	// tolerated is how long deliveries fail before that is a problem, and the longest pause unless a receiver needs more.
	tolerated = time.Minute
)

// States of an [Event].
const (
	Began    = "began"
	Worsened = "worsened"
	Ended    = "ended"
	Passed   = "passed" // it began and ended before the receiver could be told
)

// Event is one line of a message.
type Event struct {
	ID       string    `json:"id"`       // the same if the event is sent again
	Incident string    `json:"incident"` // the same for a beginning and its end
	State    string    `json:"state"`
	Problem  Problem   `json:"problem"`
	Ended    time.Time `json:"ended,omitzero"`
	Peer     string    `json:"peer"` // that saw it begin
	Flapping bool      `json:"flapping,omitempty"`
	Ending   string    `json:"ending,omitempty"` // such as "h1 is back after 4 min."
	// CauseStory is the story of the problem's cause as it is now, if that lasts.
	CauseStory string `json:"causeStory,omitempty"`

	stage stage
}

// Delivery is a message to a receiver, or a heartbeat if Receiver is empty.
type Delivery struct {
	Receiver string
	Events   []Event
}

// outlet is how deliveries to one receiver go. Only the sender has them.
type outlet struct {
	busy     bool
	waiting  time.Time   // since when there is something to tell
	sent     []time.Time // the last few successes
	failures int
	failing  time.Time // since
	retry    time.Time
	err      string
	refused  refusals
}

func (m *Machine) followRules() {
	maps.DeleteFunc(m.outlets, func(name string, o *outlet) bool {
		wanted := slices.ContainsFunc(m.view.Rules.Receivers, func(r Receiver) bool { return r.Name == name })
		return !o.busy && !wanted && (name != "" || m.view.Rules.Heartbeat == 0)
	})
}

// Retry ends every backoff, because the settings have changed.
func (m *Machine) Retry() {
	for _, o := range m.outlets {
		o.retry, o.refused.retry, o.refused.size = time.Time{}, time.Time{}, maxEvents
	}
}

func (m *Machine) outlet(name string) *outlet {
	if m.outlets[name] == nil {
		m.outlets[name] = &outlet{}
	}
	return m.outlets[name]
}

func (m *Machine) delivering() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(m.outlets)), func(o *outlet) bool { return o.busy })
}

// queue is what a receiver has not been told, in order.
func (m *Machine) queue(receiver string) (events []Event) {
	seen := m.problems()
	for _, key := range m.ledger.inOrder() {
		in := m.ledger.Incidents[key]
		if !in.owes(receiver) {
			continue
		}
		e := Event{
			ID: fmt.Sprintf("%s-%d", key, in.Stage), Incident: key, State: Began,
			Problem: in.Problem, Ended: in.Ended, Ending: in.Ending, Peer: in.Peer, Flapping: in.Flapping, stage: in.Stage,
		}
		switch knows := in.Told[receiver] != untold; {
		case in.Stage == ended && knows:
			e.State = Ended
		case in.Stage == ended:
			e.State = Passed
		case knows:
			e.State = Worsened
		}
		if p, lasts := seen[in.Problem.ID]; lasts && in.Stage != ended {
			e.Problem.What, e.Problem.Do = p.What, p.Do // it may have waited for long
			e.Problem.Story, e.Problem.Cause = p.Story, p.Cause
		}
		e.CauseStory = seen[e.Problem.Cause].Story
		events = append(events, e)
	}
	return events
}

func (m *Machine) deliveries() (all []Delivery) {
	for _, r := range m.view.Rules.Receivers {
		o, events := m.outlet(r.Name), m.queue(r.Name)
		if len(events) == 0 && !o.busy {
			*o = outlet{sent: o.sent}
		}
		o.refused.keep(events)
		events = slices.DeleteFunc(events, func(e Event) bool { return !m.trusted(e.Problem.ID) })
		if events = o.refused.next(events, m.reached); len(events) > 0 && !o.busy && m.due(o, events) {
			d := Delivery{Receiver: r.Name, Events: events[:min(len(events), maxEvents)]}
			o.busy, all = true, append(all, d)
			m.countUnsure(d, +1)
		}
	}
	if every := m.view.Rules.Heartbeat; every > 0 && m.steady() {
		if o := m.outlet(""); !o.busy && m.reached(o.retry) && (len(o.sent) == 0 || m.reached(o.last().Add(every))) {
			o.busy = true
			all = append(all, Delivery{})
		}
	}
	return all
}

// countUnsure notes the beginning of a lost quorum before it is sent. Were this peer to die before it notes the
// success, the others might take the incident for one that nobody has heard of, and never tell its end.
func (m *Machine) countUnsure(d Delivery, by int) {
	for _, e := range d.Events {
		if in, has := m.ledger.Incidents[e.Incident]; has && e.Problem.ID == QuorumID && e.State == Began {
			in.Unsure[d.Receiver] += by
			m.write(e.Incident, in)
		}
	}
}

func (o *outlet) last() time.Time {
	if len(o.sent) == 0 {
		return time.Time{}
	}
	return o.sent[len(o.sent)-1]
}

// due tells whether it is time for a message. The main alarm does not wait for the next batch.
func (m *Machine) due(o *outlet, events []Event) bool {
	if o.waiting.IsZero() {
		o.waiting = m.view.Now
	}
	pause := min(pace, m.view.Rules.Batch)
	storm := len(o.sent) == stormMessages && o.last().Sub(o.sent[0]) < stormWindow
	if storm && !slices.ContainsFunc(events, func(e Event) bool { return e.Problem.ID == QuorumID }) {
		pause = m.view.Rules.Batch
	}
	return m.reached(o.waiting.Add(gather)) && m.reached(o.retry) && m.reached(o.last().Add(pause))
}

// Delivered ends a delivery of [Actions]. The text of err is shown to the user.
func (m *Machine) Delivered(now time.Time, d Delivery, err error) {
	o := m.outlet(d.Receiver)
	if err == nil {
		o.refused.taken(d.Events)
		sent := append(o.sent, now)
		*o = outlet{sent: sent[max(0, len(sent)-stormMessages):], refused: o.refused}
		m.dequeue(d.Receiver, d.Events)
		return
	}
	m.countUnsure(d, -1)
	refused, wait := false, time.Duration(0)
	if answer := advising(nil); errors.As(err, &answer) {
		refused, wait = answer.Advice()
	}
	if refused && len(d.Events) > 0 {
		m.dequeue(d.Receiver, o.refused.add(now, d.Events, err))
		*o = outlet{sent: o.sent, refused: o.refused, retry: now.Add(wait)}
		return
	}
	if o.failures++; o.failures == 1 {
		o.failing = now
	}
	o.busy, o.err, o.retry = false, err.Error(), now.Add(max(wait, backoff.Delay(o.failures-1, 2*time.Second, tolerated)))
}

func (m *Machine) dequeue(receiver string, events []Event) {
	for _, e := range events {
		if in, has := m.ledger.Incidents[e.Incident]; has && in.Told[receiver] < e.stage {
			in.Told[receiver] = e.stage
			m.write(e.Incident, in)
		}
	}
}

// Progress is how deliveries to a receiver go. All but Waiting is known to the sender only.
type Progress struct {
	Waiting  int       `json:"waiting"`           // events
	Refused  int       `json:"refused,omitempty"` // those of them that the receiver has refused
	LastSent time.Time `json:"lastSent,omitzero"` // by this sender
	Failing  time.Time `json:"failingSince,omitzero"`
	Error    string    `json:"error,omitempty"`   // of the last attempt
	Problem  bool      `json:"problem,omitempty"` // it has failed for too long
}

// Progress tells of a receiver, or of the heartbeat for "". problem is the ID under which its failure is told: a new
// sender continues an incident of that problem instead of waiting a minute again.
func (m *Machine) Progress(now time.Time, receiver, problem string) (p Progress) {
	open := false
	for _, in := range m.ledger.Incidents {
		open = open || in.Problem.ID == problem && in.Stage != ended && !in.Flapping
		if in.owes(receiver) {
			p.Waiting++
		}
	}
	o := cmp.Or(m.outlets[receiver], &outlet{})
	p.LastSent, p.Failing, p.Error = o.last(), o.failing, o.err
	p.Problem = o.failures > 0 && (open || now.Sub(o.failing) >= tolerated)
	if p.Refused = min(len(o.refused.events), p.Waiting); p.Refused > 0 {
		p.Problem, p.Error = true, cmp.Or(o.err, o.refused.err)
	} else if open && m.role.Sending && o.failures == 0 && len(o.sent) == 0 && (p.Waiting > 0 || receiver == "") {
		p.Problem, p.Error = true, "the new sender has had no answer yet"
	}
	return p
}
