package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Severities that raise an alert. A problem of any other severity is ignored.
const (
	Warning  = "warning"
	Critical = "critical"
)

// IDs of problems that have rules of their own.
const (
	// QuorumID is the only problem that a peer without a quorum tells.
	QuorumID = "cluster/quorum"
	// ReceiverPrefix and a receiver's name is the problem that it fails, which it is not told itself.
	ReceiverPrefix = "alerts/receiver/"
	droppedID      = "alerts/dropped"
)

// Problem is something wrong. Its ID is the same on every peer for as long as it lasts.
type Problem struct {
	ID       string    `json:"id"`
	Severity string    `json:"severity"`
	What     string    `json:"what"`
	Do       string    `json:"do"`
	Since    time.Time `json:"since,omitzero"`
	Story    string    `json:"story,omitempty"` // is told in place of What
	Cause    string    `json:"cause,omitempty"` // the ID of the problem from which it follows
	Ends     string    `json:"ends,omitempty"`  // of a remark: the ID of the problem whose end it words
}

// stage is how far an incident has come, or how far a receiver knows of it. It only rises.
type stage int

const (
	untold stage = iota
	warned
	alarmed
	ended
)

func stageOf(severity string) stage {
	switch severity {
	case Warning:
		return warned
	case Critical:
		return alarmed
	}
	return untold
}

// dot names one write to a ledger. Count is a Lamport clock: no order depends on a machine's time.
type dot struct {
	Writer string `json:"writer"`
	Count  uint64 `json:"count"`
}

func (d dot) compare(o dot) int {
	return cmp.Or(cmp.Compare(d.Count, o.Count), cmp.Compare(d.Writer, o.Writer))
}

// incident is one occurrence of a problem, from its beginning until every receiver knows of its end.
type incident struct {
	Problem  Problem          `json:"problem"` // at its highest severity
	Peer     string           `json:"peer"`    // that saw it begin
	Stage    stage            `json:"stage"`
	Ended    time.Time        `json:"ended,omitzero"`
	Ending   string           `json:"ending,omitempty"`
	Order    uint64           `json:"order"`              // in the queue: the count at which Stage was reached
	Written  dot              `json:"written"`            // last
	Told     map[string]stage `json:"told"`               // by receiver; has only those that it is meant for
	Flapping bool             `json:"flapping,omitempty"` // its end is held back
	// CutOff: some peers had no quorum, but the site had. Who has not heard of that yet is not told.
	CutOff bool `json:"cutOff,omitempty"`
	// Unsure counts, by receiver, the deliveries of a lost quorum that have begun and not failed: it may have heard.
	Unsure map[string]int `json:"unsure,omitempty"`
}

// owes tells whether a receiver has something to learn of the incident.
func (in incident) owes(receiver string) bool {
	told, meant := in.Told[receiver]
	return meant && told < in.Stage && (told != untold || !in.CutOff || in.Unsure[receiver] > 0)
}

// join is what two copies of an incident know together.
func (in incident) join(o incident) incident {
	if cmp.Or(cmp.Compare(o.Stage, in.Stage), o.Written.compare(in.Written)) > 0 {
		in, o = o, in
	}
	if o.Written.compare(in.Written) > 0 {
		in.Written, in.Unsure = o.Written, o.Unsure
	}
	in = in.clone()
	in.CutOff = in.CutOff || o.CutOff
	for receiver, told := range o.Told {
		in.Told[receiver] = max(in.Told[receiver], told)
	}
	return in
}

func (in incident) clone() incident {
	told, unsure := map[string]stage{}, map[string]int{}
	maps.Copy(told, in.Told)
	maps.Copy(unsure, in.Unsure)
	in.Told, in.Unsure = told, unsure
	return in
}

// Ledger is what has to be told and what was. Every peer has a copy, and copies merge in any order: it is an
// observed-remove set without tombstones (Bieniusa et al., "An optimized conflict-free replicated set").
// The zero value is empty. Its JSON is stored, and sent between peers.
type Ledger struct {
	Incidents map[string]incident `json:"incidents,omitempty"`
	Seen      map[string]uint64   `json:"seen,omitempty"` // by writer: all its writes up to this count are in here
}

func (l Ledger) clone() Ledger {
	out := Ledger{Incidents: map[string]incident{}, Seen: map[string]uint64{}}
	maps.Copy(out.Seen, l.Seen)
	for key, in := range l.Incidents {
		out.Incidents[key] = in.clone()
	}
	return out
}

func (l Ledger) saw(d dot) bool { return d.Count <= l.Seen[d.Writer] }

// next counts a write.
func (l Ledger) next(writer string) dot {
	d := dot{Writer: writer}
	for _, count := range l.Seen {
		d.Count = max(d.Count, count)
	}
	d.Count++
	l.Seen[writer] = d.Count
	return d
}

func (d dot) key() string { return fmt.Sprintf("%s-%d", d.Writer, d.Count) }

// merged has the incidents of both, but for those that one has seen and removed.
func (l Ledger) merged(o Ledger) Ledger {
	out := l.clone()
	for key, in := range l.Incidents {
		if _, has := o.Incidents[key]; !has && o.saw(in.Written) {
			delete(out.Incidents, key)
		}
	}
	for key, theirs := range o.Incidents {
		if mine, has := l.Incidents[key]; has {
			out.Incidents[key] = mine.join(theirs)
		} else if !l.saw(theirs.Written) {
			out.Incidents[key] = theirs.clone()
		}
	}
	for writer, count := range o.Seen {
		out.Seen[writer] = max(out.Seen[writer], count)
	}
	return out
}

// inOrder are the keys of all incidents, the one that has waited longest first.
func (l Ledger) inOrder() []string {
	return slices.SortedFunc(maps.Keys(l.Incidents), func(a, b string) int {
		return cmp.Or(cmp.Compare(l.Incidents[a].Order, l.Incidents[b].Order), cmp.Compare(a, b))
	})
}
