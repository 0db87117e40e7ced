package rebalance

import (
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
)

const (
	// retryAfter is how long a move that has failed is not tried again, and one that was made is not reversed.
	retryAfter = time.Hour
	// askedWait is how long a move that was asked for waits for a passing reason, such as the budget after the one before.
	askedWait = time.Minute
	// spreadTime is how long a restored site waits for as many nodes as it had. Later, its users expect no interruption.
	spreadTime = 7 * 24 * time.Hour
)

// Step is what to do next, in the order of the fields. The zero value is nothing.
type Step struct {
	// Targets are the peers that PersistentVolumes are to move to, by name; "": none.
	Targets map[string]string
	Create  *corev1.Pod
	Evict   *corev1.Pod // by the eviction API
	Delete  *corev1.Pod // if it is still this one
	State   *State      // to be written
	// Return is to be submitted as an operation, and then given to [Leader.Begun].
	Return *Return
	// Events are told if all of that has worked.
	Events []Event
	// Wake is in how long [Leader.Next] is to be called even if nothing changes; zero: it need not be.
	Wake time.Duration
}

// Event is one of a workload.
type Event struct {
	Object                runtime.Object
	Type, Reason, Message string
}

// Leader decides for one term. It measures time from when it first saw something, so it reads no time that another
// machine wrote. It is not for concurrent use.
type Leader struct {
	after time.Duration
	nodes map[string]*arrival
	// seen is since when something has been so; what the last look did not ask for is forgotten.
	seen, asked map[string]time.Time
	told        map[types.UID]string
	refusal     error // of the last step of the move that is under way
	idle        bool

	now  time.Time // of this look
	wake time.Duration
}

// arrival is a node since it last changed in a way that matters.
type arrival struct {
	token string
	since time.Time
	// served: it has its share, and gets no more until it changes.
	served  bool
	returns map[string]attempts // by the claims of its folders
}

// NewLeader returns one that gives a node its share when it has been steady for so long. With zero it only makes the
// moves that are asked for.
func NewLeader(after time.Duration) *Leader {
	return &Leader{after: after, nodes: map[string]*arrival{}, told: map[types.UID]string{}}
}

// Idle tells whether, since the last [Leader.Next], only changes of these need another: nodes, the state, successors,
// objects with the [Annotation], live folders and their volumes.
func (l *Leader) Idle() bool { return l.idle }

// Refused takes note that the API has refused to create or evict the pod of the last step, or that another operation
// has locked a claim of the move.
func (l *Leader) Refused(err error) { l.refusal = err }

// Next returns one step. now must be of a monotonic clock. The step may get lost, and the facts may be a little old;
// but it may only be carried out if s is still the stored state. Next may change what s points to.
func (l *Leader) Next(f Facts, s State, now time.Time) Step {
	l.now, l.wake, l.seen, l.asked = now, 0, l.asked, map[string]time.Time{}
	c := index(f)
	l.watchNodes(c)
	step := l.next(c, s)
	var away bool
	step.Return, away = l.nextReturn(c, s.Active == nil && !s.Requested() && step.State == nil)
	if step.Targets == nil && step.Create == nil && step.Evict == nil && step.Delete == nil && step.State == nil {
		step.Events = l.wrongSettings(c)
	}
	step.Wake = l.wake
	l.idle = s.Active == nil && !s.Requested() && step.Delete == nil && !away && l.allServed()
	return step
}

func (l *Leader) next(c *cluster, s State) Step {
	failures, overdue := len(s.Failures), s.Restored != nil && l.lasted("restored", spreadTime)
	s.Failures = slices.DeleteFunc(s.Failures, func(r Result) bool {
		return c.workloads[r.Owner] == nil || l.lasted("failure "+string(r.Owner)+r.To, retryAfter)
	})
	for _, pod := range c.surplus {
		if s.Active == nil || s.Active.Namespace != pod.Namespace || s.Active.Successor != pod.Name {
			return Step{Delete: pod} // its move has ended without it
		}
	}
	switch r := s.Request; {
	case len(s.Failures) != failures:
		return Step{State: &s}
	case s.Left != nil && (s.Nodes != l.fingerprint() || s.Active == nil && l.lasted("left", retryAfter)):
		s.Left, s.Nodes = nil, ""
		return Step{State: &s}
	case r != nil && (!r.Accepted || r.Cancelled && len(r.Moves) > 0):
		if r.Accepted = true; r.Cancelled {
			r.Moves = nil
		}
		return Step{State: &s}
	case s.Active != nil:
		return l.advance(c, s)
	case s.Requested():
		return l.beginAsked(c, s)
	}
	step := l.beginOwn(c, s)
	if step.State == nil && s.Restored != nil && (overdue || len(l.nodes) >= s.Restored.Nodes && l.allServed()) {
		s.Restored = nil
		step.State = &s
	}
	return step
}

func (l *Leader) allServed() bool {
	return !slices.ContainsFunc(slices.Collect(maps.Values(l.nodes)), func(a *arrival) bool { return !a.served })
}

// lasted tells whether something, which is so now, has been so at each look for that long.
func (l *Leader) lasted(what string, d time.Duration) bool {
	since, known := l.seen[what]
	if !known {
		since = l.now
	}
	l.asked[what] = since
	return l.reached(since.Add(d))
}

// reached tells whether a time has come, and else asks to be woken then.
func (l *Leader) reached(at time.Time) bool {
	left := at.Sub(l.now)
	if left > 0 && (l.wake == 0 || left < l.wake) {
		l.wake = left
	}
	return left <= 0
}

// watchNodes notes which nodes have arrived. A new leader does not know their past, so for it all have.
func (l *Leader) watchNodes(c *cluster) {
	maps.DeleteFunc(l.nodes, func(name string, _ *arrival) bool { return !open(c.nodes[name]) })
	for name, node := range c.nodes {
		if !open(node) {
			continue
		}
		// The time is only compared with itself: it tells of an absence between two looks.
		token := fmt.Sprint(node.UID, node.Status.NodeInfo.BootID, readyCondition(node).LastTransitionTime.Unix())
		for _, taint := range node.Spec.Taints {
			token += " " + taint.ToString()
		}
		if a := l.nodes[name]; a == nil || a.token != token {
			l.nodes[name] = &arrival{token: token, since: l.now, served: l.after == 0, returns: map[string]attempts{}}
		}
	}
}

// fingerprint changes when a node comes, goes or changes.
func (l *Leader) fingerprint() string {
	sum := fnv.New64a()
	for _, name := range slices.Sorted(maps.Keys(l.nodes)) {
		fmt.Fprintln(sum, name, l.nodes[name].token)
	}
	return fmt.Sprintf("%x", sum.Sum64())
}

// wrongSettings tells each wrong value of the annotation once.
func (l *Leader) wrongSettings(c *cluster) (events []Event) {
	told := map[types.UID]string{}
	for _, w := range c.workloads {
		uid := w.GetUID()
		if _, err := optedOut(w.GetAnnotations(), w.Template.Annotations); err != nil && len(w.pods) > 0 && told[uid] == "" {
			if told[uid] = err.Error(); l.told[uid] != told[uid] {
				events = append(events, Event{w.subject(), corev1.EventTypeWarning, "InvalidRebalance", "Its pods are not moved: " + err.Error()})
			}
		}
	}
	l.told = told
	return events
}
